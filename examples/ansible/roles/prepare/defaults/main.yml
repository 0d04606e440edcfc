---
# The playbook that is running: cluster, settings or migrate_store.
prepare_for: cluster
