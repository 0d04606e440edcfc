"""Rounds of work, each followed by a random restore or undo, the audit, and a comparison with the expected data."""

import dataclasses
import subprocess

import model
import workload
from audit import lsn
from machine import Failure, wait

DESTRUCTIVE = ("DROP DATABASE", "DROP TABLESPACE")
# The kinds of steps that are chosen more often than the others.
FAVORITES = ("a long DELETE", "a long DELETE", "DROP TABLE", "CREATE TABLESPACE", *DESTRUCTIVE)
# A host is lost a random time after the command has printed one of these.
MOMENTS = ("Step 1 of 4", "Step 2 of 4", "Step 3 of 4", "  committed: ", "Step 4 of 4", "Step 4 of 4")
PATIENCE = 150


@dataclasses.dataclass
class Act:
    title: str
    host: object
    words: list
    # The states that are correct afterwards, and the steps that lead to them.
    states: list
    history: list
    may_be_refused: bool = False
    answers: tuple = ()


class Restores:
    """One cluster's rounds. `title` describes the current one."""

    def __init__(self, cluster, options):
        self.cluster, self.options, self.title = cluster, options, "creating the cluster"
        self.history, self.undo, self.state = [], None, None

    def begin(self):
        self.state = workload.create_tables(self.cluster.create())
        self.cluster.back_up()

    def choose(self, chance, recent):
        if self.undo and chance.random() < 0.3:
            return self.undo
        steps = recent if chance.random() < 0.75 else self.history
        kind = chance.choice(FAVORITES) if chance.random() < 0.6 else None
        favorites = [step for step in steps if step.kind == kind]
        step = chance.choice(favorites or steps)
        inside = step.start + int(chance.random() * (step.end - step.start))
        targets = [("after", "--to", step.time, [step.after]), ("after", "--to-name", step.name, [step.after]),
                   ("after", "--to-lsn", lsn(step.end), [step.after]),
                   ("before", "--to-lsn", lsn(step.start), [step.before]),
                   ("inside", "--to-lsn", lsn(inside), [step.before, step.after])]
        if step.xid:
            targets += [("after", "--after-xid", step.xid, [step.after])] * 2
            targets += [("before", "--before-xid", step.xid, [step.before])] * (8 if favorites else 1)
        where, option, value, states = chance.choice(targets)
        # Only in its own archive can Matriarch find the beginning of a transaction.
        is_inside = where == "inside" or (option == "--before-xid" and not self.cluster.has_wal_archive())
        act = Act(f"restore {option} {where} {step.kind}", chance.choice(self.cluster.candidates),
                  ["restore", option, str(value)], states, self.history[:self.history.index(step)],
                  may_be_refused=is_inside and step.kind in DESTRUCTIVE)
        if chance.random() < 0.4:
            # A table that the step changes may be locked at the target.
            tables = [name for name in states[0].tables if name in states[-1].tables]
            changed = [name for name in tables if step.before.tables.get(name) != step.after.tables.get(name)]
            table = chance.choice(changed or tables)
            act.title += ", --sql"
            act.words += ["--sql", f"select 'rows=' || count(*) || '.' from {table}"]
            act.answers = tuple(f"rows={len(state.tables[table])}." for state in states)
        return act

    def round(self, chance):
        """Returns False if the target was rightly refused."""
        cluster, self.title = self.cluster, "the workload"
        if self.history and chance.random() < 0.35:
            cluster.back_up()
        leader = cluster.settle()
        cluster.set_delay("1h")
        work = workload.Workload(cluster, leader, self.state, chance)
        try:
            self.history = self.history + (recent := work.run())
            act = self.choose(chance, recent)
            self.title = f"{act.title}, on the {'leader' if act.host is leader else 'standby'} {act.host.name}"
            # The plain archive_command cannot replace a file that a lost host has left incomplete.
            is_lost = chance.random() < self.options.losses and not cluster.plan.is_plain
            status, output = self.perform(act, chance if is_lost else None)
        finally:
            present = work.finish()
        # After a change of timeline, a delayed standby streams again only when it has replayed its WAL.
        cluster.set_delay("0")
        former = Act("undo", act.host, ["restore", "undo"], [present], self.history)
        outcomes, self.undo = [(state, act.history) for state in act.states], former
        if is_lost and ("is complete" in output or self.is_refusal(act, status, output)):
            # The command may have ended, in which case repeating it would be a second restore.
            self.bring_back(act.host)
            self.undo = None
        elif is_lost and chance.random() < 0.5:
            self.title += " and for good"
            self.replace(act.host)
            outcomes = [(present, self.history), *(outcomes if "Step 3 of 4" in output else [])]
            self.undo = None
        elif is_lost:
            self.bring_back(act.host)
            status, output = self.repeat(act)
        elif status == 0 and act.answers and not any(answer in output for answer in act.answers):
            raise Failure(f"--sql has not printed {' or '.join(act.answers)}:\n{output}")
        if is_refused := self.is_refusal(act, status, output):
            self.cancel(act.host)
            outcomes, self.undo = [(present, self.history)], None
        elif status and not is_lost:
            raise Failure(f"the command has ended with status {status}: {output.strip()[-1200:]}")
        committed = model.commit_prepared(cluster.settle())
        # The audit comes first, because reading the primary can repair the standbys.
        cluster.audit()
        index, self.state = model.identify(cluster.settle(), [state for state, _ in outcomes], committed)
        if outcomes[index][0] is present and not is_refused:
            self.title += ", back on the former history"
        self.history = outcomes[index][1]
        return not is_refused

    @staticmethod
    def is_refusal(act, status, output):
        return act.may_be_refused and status == 1 and "invalid" in output and "Step 3 of 4" not in output

    def perform(self, act, chance=None):
        """Runs the command, and returns its status and output. With `chance`, its host is lost meanwhile."""
        log = self.cluster.work / "command.log"
        log.write_text("")
        words = [*act.words, "--force", "--timeout", str(PATIENCE), "-c", act.host.file]
        command = act.host.launch(log, *words)
        try:
            if chance:
                moment, delay = chance.choice(MOMENTS), chance.uniform(0, 1) ** 2 * 1.5
                self.title += f", lost {delay:.2f} s after '{moment.strip(' :')}'"
                wait(f"the command prints '{moment}'", lambda: command.poll() is not None or moment in log.read_text(),
                     PATIENCE, every=0.01)
                try:
                    status = command.wait(delay)
                    if status and not self.is_refusal(act, status, log.read_text()):
                        raise Failure(f"the command has ended with status {status}: {log.read_text()[-1200:]}")
                except subprocess.TimeoutExpired:
                    pass
                act.host.cut_power()
            wait("the command ends", lambda: command.poll() is not None, 2 * PATIENCE, every=0.05)
            return command.returncode, log.read_text()
        finally:
            self.cluster.note(f"{act.host.name}$ matriarch {words}\n{log.read_text()}[status {command.poll()}]")

    # What docs/tasks/restore.md tells the operator to do

    def bring_back(self, host):
        host.boot()
        host.start()

    def repeat(self, act):
        def attempt():
            # It is refused until the members are back, and after a cut-over that was abandoned.
            status, output = self.perform(act)
            if status and not self.is_refusal(act, status, output):
                raise Failure(f"status {status}: {output.strip()[-1200:]}")
            return status, output

        self.cluster.settle()
        return wait("the repeated command succeeds", attempt, 45, every=1)

    def replace(self, lost):
        """The others must go on without the host. It then joins again with an empty disk."""
        cluster = self.cluster

        def has_leader():
            reasons = []
            for host in cluster.candidates:
                if host is not lost and not cluster.leader():
                    try:
                        host.operate("failover", "--candidate", host.name, "--force")
                    except Failure as failure:
                        reasons.append(str(failure))
            if not (leader := cluster.leader()):
                raise Failure("; ".join(reasons))
            return leader

        wait("a member that has usable data leads", has_leader, cluster.plan.ttl + 60, every=1)
        lost.disk.rename(lost.disk.with_name(f"{lost.name}.lost{next(workload.names)}"))
        self.bring_back(lost)
        self.cancel(cluster.settle())

    def cancel(self, host):
        """Its status does not matter, because there may be nothing to cancel."""
        self.cluster.settle()
        host.matriarch("restore", "cancel", "--force")
