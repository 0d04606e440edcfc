"""Two data centres with a delay between them, while clients write.

swaps      swaps two sites there and back, some with a slow or cut link or a killed command
disasters  promotes the standby site in an emergency and for a drill, and brings the other site back
stretched  one cluster over two zones and a witness loses each place, and each link
"""

import argparse
import contextlib
import os
import pathlib
import random
import signal
import statistics
import subprocess
import sys
import time

from machine import Failure, wait
from places import Member, World
from traffic import Writers
from waiting import require

POSTGRES_PORTS = "5431,5432"
SWAP = ("swap-sites", "--force", "--partner-url")


def say(world, text):
    world.note(text)
    print(text, flush=True)


def two_sites(world):
    east, west = world.places
    remote = {"host": f"{east.address},{east.address}", "port": POSTGRES_PORTS, "primary_slot_name": "west"}
    for _ in range(2):
        Member(east, "east", {"slots": {"west": {"type": "physical"}}})
        Member(west, "west", {"standby_cluster": remote})
    east.boot()
    wait("east is whole", lambda: world.whole(east.members), 120)
    west.boot()
    world.settle()
    return east, west


def disturbed_swap(old, new, fault, chance):
    """Runs the command with a fault that begins at a random moment. Returns its exit status."""
    with contextlib.ExitStack() as faults:
        if fault == "slow link":
            faults.enter_context(new.slowed(chance.choice(["500kbit", "2mbit", "4mbit"])))
        command = old.members[0].launch(old.world.logs / "campaign.log", *SWAP, new.members[0].far_url,
                                        "-c", old.members[0].file)
        # Half of the faults begin when the primary stops, which is when they can do most harm.
        if fault != "slow link" and chance.random() < 0.5:
            while command.poll() is None and any(member.get("/primary") for member in old.members):
                time.sleep(0.002)
        else:
            time.sleep(chance.uniform(0, 2.5))
        if fault == "killed command" and command.poll() is None:
            os.killpg(command.pid, signal.SIGKILL)
        elif fault in ("cut link", "cut replication"):
            faults.enter_context(new.cut_off(POSTGRES_PORTS if fault == "cut replication" else None))
        with contextlib.suppress(subprocess.TimeoutExpired):
            command.wait(chance.choice([2, 6, 14]))
        faults.close()
        return command.wait(400)


def swaps(world):
    old, new = two_sites(world)
    chance, writers, gaps = random.Random(world.options.seed), Writers(world), []
    copies = world.logged("done: clone")
    for number in range(1, 2 * world.options.rounds + 1):
        writers.resume()
        start, outcome, url = time.monotonic(), "", new.members[0].far_url
        fault = chance.choice(["slow link", "cut link", "cut replication", "killed command"] + [""] * 8)
        world.note(f"swap {number}: {fault}")
        if not fault:
            old.operate(*SWAP, url)
        elif status := disturbed_swap(old, new, fault, chance):
            outcome = f", status {status}, run again"
            wait("the command succeeds again", lambda old=old, url=url: not old.call(*SWAP, url)[0], 120, every=2)
        require(writers.resume().place is new and world.settle().place is new, f"{new.name} is not the primary site")
        gap = writers.gap(start)
        if not fault:
            gaps.append(gap)
        say(world, f"swap {number} to {new.name} ({fault or 'healthy link'}{outcome}): writes stopped for {gap:.2f} s")
        require(world.logged("done: clone") == copies, "a member took a new base backup")
        old, new = new, old
    if gaps:
        say(world, f"{len(gaps)} swaps on a healthy link: writes stopped for {statistics.median(gaps):.2f} s (median), "
                   f"{max(gaps):.2f} s at most")
    say(world, f"no new base backup, {world.logged('done: rewind')} rewinds, {writers.judge()}")


def is_replaced(place):
    return "this site was replaced" in place.call("list")[1]


def disasters(world):
    east, west = two_sites(world)
    follower = next(member for member in west.members if not member.get("/standby-leader"))
    east.operate("edit-config", "--force", "-s", f"partner.urls={follower.far_url}")
    for place, role in [(east, "west: standby"), (west, "east: primary")]:
        wait(f"{place.name} shows its partner", lambda place=place, role=role: role in place.call("list")[1])
    metrics = world.settle().get("/metrics", str)
    require("matriarch_partner_at_risk_bytes{" in metrics, "the metrics lack the data at risk")
    west.operate("promote-cluster", "--force", expects="--replace-partner", fails=True)

    writers = Writers(world)
    west.operate("promote-cluster", "--force", "--independent")
    wait("east shows the copy", lambda: "independent copy" in east.call("list")[1])
    west.operate("demote-cluster", "--force")
    require(world.settle().place is east and not world.logged("site.stop"), "a drill has stopped the source")
    writers.stop()
    require(all(write.server.place is west for write in writers.lost()), "a drill has lost commits of the source")
    say(world, "a drill does not stop the source, and the copy follows it again")

    writers = Writers(world)
    writers.resume()
    with west.cut_off():
        writers.resume()
        east.cut_power()
        west.operate("promote-cluster", "--force", expects="Last commit replayed")
    start = time.monotonic()
    east.boot()
    wait("east reports that it was replaced", lambda: is_replaced(east))
    writers.resume()
    require(all(write.server.place is west for write in writers.since(start)), "the returning site has accepted writes")
    wait("`diverged` shows what only east has", lambda: "ledger" in east.call("diverged", "show", "current")[1])
    with west.cut_off():
        east.cut_power()
        east.boot()
        wait("east remembers that it was replaced", lambda: is_replaced(east))
    east.operate("demote-cluster", "--force")
    writers.stop()
    require(not writers.doubles(), "both sites have acknowledged commits")
    require(all(write.server.place is east for write in writers.lost()), "west has lost commits")
    say(world, f"a site that returns accepts no writes, and becomes the standby site. {world.audit()}")

    writers = Writers(world)
    with west.cut_off():
        east.operate("promote-cluster", "--force")
    healed = time.monotonic()
    wait("west reports that it was replaced", lambda: is_replaced(west))
    last = max((write.acknowledged for write in writers.since(healed) if write.server.place is west), default=healed)
    west.operate("demote-cluster", "--force")
    writers.stop()
    say(world, f"a running site stops {last - healed:.1f} s after the link has returned. {world.audit()}")

    writers = Writers(world)
    writers.resume()
    west.operate("promote-cluster", "--force", "--replace-partner")
    require(writers.resume().place is west, "west accepts no writes")
    east.operate("demote-cluster", "--force")
    say(world, f"--replace-partner on a healthy link: {writers.judge()}")

    west.operate("edit-config", "--force", "-s", "partner.wait_at_start=true")
    with west.cut_off():
        west.cut_power()
        west.boot()
        wait("west waits for its partner", lambda: world.logged("site.waitAtStart"))
        require(not any(member.get("/primary") for member in west.members), "west has not waited")
    require(world.settle().place is west, "west has not resumed")
    say(world, "with partner.wait_at_start, a site that starts waits for its partner")


def stretched(world):
    east, west, witness = world.places
    for place in world.places:
        place.store.ensemble = [one.store for one in world.places]
    for place in (east, west, east, west):
        Member(place, "stretched", {})
    for place in world.places:
        place.boot()
    writers = Writers(world)

    def leading():
        """The leader's place, once its loss would lose no commit."""
        leader = world.settle()
        wait("the other zone has a synchronous standby",
             lambda: leader.place.call("list")[1].count("lose no commits") == 2)
        return leader.place

    @contextlib.contextmanager
    def powerless(place):
        place.cut_power()
        yield
        place.boot()

    for kind in ("loss", "isolation"):
        for role in ("the leader's zone", "the other zone", "the witness"):
            first = leading()
            place = {"the leader's zone": first, "the other zone": west if first is east else east}.get(role, witness)
            start = time.monotonic()
            with powerless(place) if kind == "loss" else place.cut_off():
                # The fault outlasts a lease.
                wait("writes go on elsewhere", lambda place=place, start=start: any(
                    write.server.place is not place for write in writers.since(start + 15)), 120)
                say(world, f"{kind} of {role} ({place.name}): writes stopped for {writers.gap(start):.1f} s")
    leading()
    start = time.monotonic()
    with east.cut_off(towards=west):
        wait("writes go on", lambda: writers.since(start + 30), 150)
        say(world, f"a cut link between the zones: writes stopped for {writers.gap(start):.1f} s")
    leading()
    say(world, writers.judge())


PARTS = {"swaps": swaps, "disasters": disasters, "stretched": stretched}


def main():
    parser = argparse.ArgumentParser(prog="Tests/run.sh sites", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", action="append", choices=PARTS, help="this part; may be repeated")
    parser.add_argument("--rounds", type=int, default=5, help="swaps there and back (5)")
    parser.add_argument("--seed", type=int, default=random.randrange(10 ** 6), help="chooses the faults of the swaps")
    parser.add_argument("--delay", type=float, default=20, metavar="MS", help="between places, each way (20)")
    for name in ("--bin", "--pg-bin", "--logs"):
        parser.add_argument(name, type=pathlib.Path, help=argparse.SUPPRESS)
    parser.add_argument("--account", help=argparse.SUPPRESS)
    options = parser.parse_args()
    status = 0
    for name in options.only or PARTS:
        print(f"== {name} (seed {options.seed})", flush=True)
        world = World(options, ["east", "west", "witness"][:3 if name == "stretched" else 2])
        try:
            PARTS[name](world)
        except Failure as failure:
            print(f"FAILED: {failure}\nThe logs are in {options.logs / name}", flush=True)
            status = 1
        finally:
            world.dismantle(options.logs / name)
    return status


if __name__ == "__main__":
    sys.exit(main())
