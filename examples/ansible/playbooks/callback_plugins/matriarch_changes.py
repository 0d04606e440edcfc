"""Lists what a failed run has already changed. Ansible loads it because it is beside the playbooks."""

import sys
from typing import Any

from ansible import context
from ansible.plugins.callback import CallbackBase


class CallbackModule(CallbackBase):  # type: ignore[misc]
    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "matriarch_changes"
    CALLBACK_NEEDS_ENABLED = False

    def __init__(self) -> None:
        super().__init__()
        self.hosts_by_task: dict[str, set[str]] = {}

    def v2_runner_on_ok(self, result: Any) -> None:
        if result.is_changed():
            self.hosts_by_task.setdefault(result.task_name, set()).add(result._host.get_name())

    def v2_playbook_on_stats(self, stats: Any) -> None:
        if not (stats.failures or stats.dark) or context.CLIARGS.get("check"):
            return
        lines = [f"  {task} ({', '.join(sorted(hosts))})" for task, hosts in self.hosts_by_task.items()]
        if lines:
            lines = ["The run has failed. These tasks had already made changes:", *lines,
                     "Nothing was undone. Correct the error, and run the playbook again."]
        # Standard output may be JSON, so this goes to standard error, after the recap.
        sys.stdout.flush()
        self._display.display("\n".join(lines) or "The run has failed. No earlier task had made a change.", stderr=True)
