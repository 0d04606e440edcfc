---
# The playbook that is running: cluster, settings, patch or migrate_store.
prepare_for: cluster
