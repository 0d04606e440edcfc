"""Ansible's usual output, without what has not changed."""

import threading
import time
from typing import Any

from ansible import constants, context
from ansible.plugins.callback.default import CallbackModule as Usual
from ansible.utils.display import Display

DOCUMENTATION = """
name: brief
type: stdout
short_description: Shows only changes, messages, warnings and failures
description:
  - Shows one line for each task that has changed something, and names the running task after 20 s without output.
  - With C(-v), the output is Ansible's usual one.
author: The Matriarch authors
extends_documentation_fragment:
  - default_callback
  - result_format_callback
"""

LONGEST_SILENCE = 20


class CallbackModule(Usual):  # type: ignore[misc]
    """Failures, differences and the recap are left to the usual output."""

    CALLBACK_NAME = "matriarch.postgresql.brief"

    def __init__(self) -> None:
        super().__init__()
        self.play = self.task = ""
        self.task_began = self.last_shown = time.monotonic()
        # What the running task has to say, collected so that it appears once for all hosts.
        self.changed: list[str] = []
        self.hosts_by_message: dict[str, list[str]] = {}

    def show(self, text: str, color: str | None = None) -> None:
        self.last_shown = time.monotonic()
        self._display.display(text, color=color)

    def show_progress(self) -> None:
        while True:
            time.sleep(1)
            if self.task and time.monotonic() - self.last_shown >= LONGEST_SILENCE:
                self.show(f"  running: {self.task} ({time.monotonic() - self.task_began:.0f} s)")

    def end_task(self) -> None:
        task, self.task = self.task, ""
        if self.changed:
            verb = "would change" if context.CLIARGS.get("check") else "changed"
            self.show(f"  {verb}: {task} ({', '.join(sorted(self.changed))})", constants.COLOR_CHANGED)
        for message, hosts in self.hosts_by_message.items():
            self.show(f"\n{task} ({', '.join(sorted(hosts))}):\n{message}\n")
        self.changed, self.hosts_by_message = [], {}

    def v2_playbook_on_start(self, playbook: Any) -> None:
        super().v2_playbook_on_start(playbook)
        self.set_option("display_ok_hosts", False)
        self.set_option("display_skipped_hosts", False)
        threading.Thread(target=self.show_progress, daemon=True).start()

    def v2_playbook_on_play_start(self, play: Any) -> None:
        self.end_task()
        self._play = play

    def _task_start(self, task: Any, prefix: str | None = None) -> None:
        self.end_task()
        # Only now, so that a play without hosts is not named.
        if self.play != self._play.get_name():
            self.play = self._play.get_name()
            self.show(self.play)
        self.task, self.task_began = task.name or task.action, time.monotonic()
        super()._task_start(task, prefix)

    def v2_runner_on_ok(self, result: Any) -> None:
        self._handle_warnings(result._result)
        # A difference does not name its host, so the usual line must follow it.
        if result.is_changed() and context.CLIARGS.get("diff"):
            super().v2_runner_on_ok(result)
        else:
            if result.is_changed():
                self.changed.append(result._host.get_name())
            self.note_message(result)

    def v2_runner_item_on_ok(self, result: Any) -> None:
        if result.is_changed() and context.CLIARGS.get("diff"):
            super().v2_runner_item_on_ok(result)
        else:
            self.note_message(result)

    def note_message(self, result: Any) -> None:
        """That of the module debug, which display_ok_hosts would hide too."""
        if self._run_is_verbose(result) and "results" not in result._result:
            message = result._result["msg"] if "msg" in result._result else self._dump_results(result._result)
            if text := "\n".join(map(str, message)) if isinstance(message, list) else str(message):
                self.hosts_by_message.setdefault(text, []).append(result._host.get_name())

    def v2_playbook_on_stats(self, stats: Any) -> None:
        self.end_task()
        super().v2_playbook_on_stats(stats)

    def ignore(self, *_: Any) -> None:
        pass

    v2_playbook_on_include = v2_playbook_on_no_hosts_matched = v2_runner_retry = ignore


if Display().verbosity:
    CallbackModule = Usual  # type: ignore[misc]
