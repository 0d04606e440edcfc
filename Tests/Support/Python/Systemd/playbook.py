"""The cluster settings that the Ansible collection gives a new cluster. reference_test.py compares the two."""

TAKEOVER_AFTER = 2
SETTINGS = {
    "synchronous_mode": "quorum",
    "failsafe_mode": True,
    "takeover_after": f"{TAKEOVER_AFTER}s",
    "primary_start_timeout": 15,
    "postgresql": {"use_pg_rewind": True, "parameters": {"recovery_init_sync_method": "syncfs"}},
}
