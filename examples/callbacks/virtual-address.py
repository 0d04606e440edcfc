#!/usr/bin/python3 -I
"""Moves a virtual IP address with the primary. The primary takes it and announces it to the network (gratuitous ARP,
for IPv6 an unsolicited neighbour advertisement); every other member gives it up.

In each member's file, with your interface and address:

  postgresql:
    listen: 0.0.0.0:5432      # the virtual address, too
    callbacks:
      on_start: &address >-
        /usr/local/bin/virtual-address.py --interface eth0 --address 10.0.0.100
        --confirm http://127.0.0.1:8008/leader
      on_stop: *address
      on_restart: *address
      on_role_change: *address

Only root may change addresses (CAP_NET_ADMIN and CAP_NET_RAW), and the agent runs as postgres. So the script calls
itself with sudo. Let it belong to root, and allow that in /etc/sudoers.d/virtual-address (\\: for : in IPv6):

  postgres ALL=(root) NOPASSWD: /usr/local/bin/virtual-address.py --interface eth0 --address 10.0.0.100 take
  postgres ALL=(root) NOPASSWD: /usr/local/bin/virtual-address.py --interface eth0 --address 10.0.0.100 give-up

These two commands also work by hand. The hosts must be in one network segment.

An address that a callback has taken expires after 5 s unless the local PostgreSQL runs as a primary. A background
process renews it, also while the agent is stopped, and even adds it again: remove it with give-up, not with `ip`.
An address that you take by hand does not expire. Nor does one whose background process is killed on a running primary.
Needs Python 3.6 and `ip` (iproute2). Works with Patroni, too, where the address expires only with --data-dir."""
import argparse
import contextlib
import fcntl
import http.client
import ipaddress
import os
import re
import select
import signal
import socket
import ssl
import stat
import struct
import subprocess
import sys
import syslog
import time
import urllib.request

LIFETIME = "5"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--interface", required=True, metavar="NAME")
    parser.add_argument("--address", required=True, action="append", metavar="ADDRESS",
                        help="IPv4 or IPv6, with or without a prefix length; can be repeated")
    parser.add_argument("--standby-leader", action="store_true", help="the leader of a standby cluster takes it, too")
    parser.add_argument("--confirm", metavar="URL", help="take it only if this URL answers 200 within 10 s")
    parser.add_argument("--state", default="/run/postgresql", metavar="DIRECTORY",
                        help="where the newest fencing number is remembered (default: %(default)s)")
    parser.add_argument("--data-dir", default=os.environ.get("MATRIARCH_DATA_DIR"), metavar="DIRECTORY",
                        help="PostgreSQL's data directory; only Patroni does not tell it")
    parser.add_argument("event", nargs="+", help="ACTION ROLE SCOPE, which the agent adds; or take; or give-up")
    options = parser.parse_args()
    try:
        addresses = [ipaddress.ip_interface(text) for text in options.address]
    except ValueError as error:
        parser.error("--address: {}".format(error))

    if options.event == ["watch"] and options.data_dir:
        return watch(options)
    if options.event in (["take"], ["give-up"]):
        if not may_change_addresses():
            return change_as_root(options, options.event[0])
        if options.event == ["take"] and is_called_by_watch():
            return renew(options, addresses)
        with enter("/run/virtual-address.lock"):
            if options.event == ["take"] and is_abandoned():
                sys.exit("whoever asked for the address has ended, so this member does not take it")
            return change(options, addresses, options.event[0])
    if len(options.event) != 3:
        parser.error("expected ACTION ROLE SCOPE, take or give-up")
    action, role, _ = options.event
    if action == "on_reload":
        return
    leads = role in ("primary", "master") or (role == "standby_leader" and options.standby_leader)
    wanted = "take" if leads and action != "on_stop" else "give-up"
    with enter(os.path.join(options.state, "virtual-address.{}".format(addresses[0].ip))):
        if wanted == "take" and options.confirm and not confirmed(options.confirm):
            sys.exit("{} does not answer 200, so this member does not take the address".format(options.confirm))
        change(options, addresses, wanted)
        if wanted == "take" and options.data_dir:
            more = ["--standby-leader"] if role == "standby_leader" else []
            # Without the agent's variables, because it finds and ends the children of a callback by them.
            subprocess.Popen(
                own_command(options) + more + ["--data-dir", os.path.abspath(options.data_dir), "watch"],
                env={"PATH": os.environ.get("PATH", os.defpath)}, cwd="/", start_new_session=True,
                stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def watch(options: argparse.Namespace) -> None:
    """Tells a privileged `take` each second that PostgreSQL serves. So sudo runs once, with the usual arguments."""
    sudo = [] if may_change_addresses() else ["sudo", "-n"]
    for _ in range(10):
        with subprocess.Popen(sudo + own_command(options) + ["take"], stdin=subprocess.PIPE, bufsize=0) as renewer:
            with contextlib.suppress(BrokenPipeError):
                renewer.stdin.write(b"renew")
                while renewer.poll() is None and os.path.isdir(os.path.dirname(options.data_dir)):
                    if is_serving(options):
                        renewer.stdin.write(b".")
                    time.sleep(1)
        if renewer.returncode == 0:
            return
        syslog.syslog(syslog.LOG_WARNING, "the renewal has ended with status {}".format(renewer.returncode))


def is_serving(options: argparse.Namespace) -> bool:
    """Reads only files, so it needs neither a password nor a free connection."""
    try:
        with open(os.path.join(options.data_dir, "postmaster.pid"), "rb") as file:
            lines = file.read(10000).splitlines()
        os.kill(int(lines[0]), 0)
        is_ready = lines[7].strip() == b"ready"
    except (OSError, ValueError, IndexError):
        return False
    signals = [] if options.standby_leader else ["standby.signal", "recovery.signal"]
    return is_ready and not any(os.path.exists(os.path.join(options.data_dir, name)) for name in signals)


def is_called_by_watch() -> bool:
    """The callers in this script always write a word, which sudo may take a moment to pass on."""
    return stat.S_ISFIFO(os.fstat(0).st_mode) and bool(select.select([0], [], [], 1)[0]) and os.read(0, 5) == b"renew"


def renewer_socket(options: argparse.Namespace, address: object) -> str:
    return "\0virtual-address {} {}".format(options.interface, address)


def renew(options: argparse.Namespace, addresses: list) -> None:
    """Renews the addresses whenever there is input, until the next `take` or `give-up` connects."""
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(renewer_socket(options, addresses[0].ip))
        listener.listen()
        # They may have been given up while this process started.
        if not all(holdings(options.interface, address) for address in addresses):
            return
        # The watch decides when this process ends.
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        renewed = prolong(options, addresses, LIFETIME)
        while True:
            if listener in select.select([listener, 0], [], [])[0]:
                with listener.accept()[0] as caller:
                    _, user, _ = struct.unpack("3i", caller.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
                    if user in (0, os.geteuid()):
                        return
            elif os.read(0, 4096):
                renewed = prolong(options, addresses, LIFETIME)
            else:
                if time.monotonic() - renewed < 2:
                    syslog.syslog(syslog.LOG_WARNING, "the watch was killed, so the address no longer expires")
                    prolong(options, addresses, "forever")
                return


def prolong(options: argparse.Namespace, addresses: list, lifetime: str) -> float:
    """Returns when that was done."""
    for address in addresses:
        try:
            if assign(options.interface, address, lifetime):
                announce(options.interface, address.ip)
        except (SystemExit, OSError, subprocess.SubprocessError) as error:
            syslog.syslog(syslog.LOG_WARNING, "cannot renew {}: {}".format(address, error))
    return time.monotonic()


def end_renewal(options: argparse.Namespace, addresses: list) -> None:
    with socket.socket(socket.AF_UNIX) as renewer, contextlib.suppress(OSError):
        renewer.settimeout(5)
        renewer.connect(renewer_socket(options, addresses[0].ip))
        renewer.recv(1)


def assign(interface: str, address: "ipaddress.IPv4Interface | ipaddress.IPv6Interface", lifetime: str) -> bool:
    """Returns whether the interface lacked the address."""
    held = holdings(interface, address)
    # Without `nodad`, an IPv6 address cannot be used for the first second.
    more = ["nodad"] if address.version == 6 else []
    # Linux would choose a preferred IPv6 address as the source of this host's own connections.
    preferred = "0" if address.version == 6 else lifetime
    for text in held or [address.with_prefixlen]:
        ip("address", "replace", text, "dev", interface, "valid_lft", lifetime, "preferred_lft", preferred, *more)
    return not held


def is_abandoned():
    """Whether the script that called this one has ended, and with it the pipe between them.

    sudo may take long, for example without DNS. The agent then ends the script, but it cannot end root's processes."""
    pipe = select.poll()
    pipe.register(0, 0)
    return any(event & select.POLLHUP for _, event in pipe.poll(0))


def enter(path):
    """Waits for a call that still runs. Refuses an event that is older than one that was handled before."""
    try:
        turn = os.fdopen(os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600), "r+")
    except OSError as error:
        print("cannot remember fencing numbers: {}; choose a directory with --state".format(error), file=sys.stderr)
        return open(os.devnull)
    for _ in range(200):
        try:
            fcntl.flock(turn, fcntl.LOCK_EX | fcntl.LOCK_NB)
            break
        except BlockingIOError:
            time.sleep(0.05)
    new, last = number(os.environ.get("MATRIARCH_FENCE", "")), number(turn.read(100))
    if new and last and new < last:
        sys.exit("this event is stale: its fencing number is {}.{}, and {}.{} has been seen. "
                 "If the cluster is a new one, remove {}".format(*new, *last, path))
    if new:
        turn.seek(0)
        turn.truncate()
        turn.write("{}.{}".format(*new))
        turn.flush()
    return turn


def number(fence):
    """A fencing number as a pair that can be compared; None if there is none."""
    match = re.match(r"([0-9]+)\.([0-9]+)\Z", fence)
    return match and tuple(map(int, match.groups()))


def confirmed(url):
    """Whether the URL answers 200. Right after a promotion that may take a moment."""
    # The certificate is for the host's name, not for 127.0.0.1.
    context = ssl.create_default_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    deadline = time.monotonic() + 10
    while True:
        try:
            opener.open(url, timeout=2).close()
            return True
        except (OSError, http.client.HTTPException):
            if time.monotonic() > deadline:
                return False
            time.sleep(0.1)


def change(options, addresses, wanted):
    if not may_change_addresses():
        return change_as_root(options, wanted)
    if wanted == "give-up":
        # Twice, because a renewal that is just starting may have seen the address before it was removed.
        for address in addresses * 2:
            end_renewal(options, addresses)
            for held in holdings(options.interface, address):
                ip("address", "del", held, "dev", options.interface)
                print("gave up {} on {}".format(held, options.interface))
        return
    end_renewal(options, addresses)
    for address in addresses:
        # If no renewal can be started, the primary keeps its address.
        if assign(options.interface, address, "forever"):
            print("took {} on {}".format(address, options.interface), flush=True)
    for repetition in range(5):
        if repetition:
            time.sleep(0.2)
        for address in addresses:
            # It may have been given up meanwhile.
            if holdings(options.interface, address):
                announce(options.interface, address.ip)


def may_change_addresses():
    with open("/proc/self/status") as status:
        rights = next(int(line.split()[1], 16) for line in status if line.startswith("CapEff:"))
    return rights >> 12 & 3 == 3  # CAP_NET_ADMIN and CAP_NET_RAW


def own_command(options: argparse.Namespace) -> list:
    command = [os.path.abspath(__file__), "--interface", options.interface]
    for address in options.address:
        command += ["--address", address]
    return command


def change_as_root(options, wanted):
    command = ["sudo", "-n"] + own_command(options)
    reader, writer = os.pipe()
    os.write(writer, b"once")
    try:
        status = subprocess.call(command + [wanted], stdin=reader)
    except OSError as error:
        sys.exit("cannot change addresses without root, and cannot run sudo: {}".format(error))
    if status:
        sys.exit("status {} from: {}\nIf sudo refused it, see --help for the line that allows it".format(
            status, " ".join(command + [wanted])))


def ip(*arguments):
    """Runs `ip` and returns its output."""
    environment = {"PATH": "/usr/sbin:/sbin:/usr/bin:/bin", "LC_ALL": "C"}
    result = subprocess.run(["ip"] + list(arguments), env=environment, stdin=subprocess.DEVNULL,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=10, universal_newlines=True)
    if result.returncode:
        sys.exit("ip {}: {}".format(" ".join(arguments), result.stdout.strip()))
    return result.stdout


def holdings(interface, address):
    """The address with the prefix length that it has on the interface; empty if it is not there."""
    lines = ip("-o", "address", "show", "dev", interface, "to", str(address.ip)).splitlines()
    return [line.split()[3] for line in lines]


def announce(interface, address):
    """Tells the network that the address is here now. Otherwise hosts and switches look for it at the old place."""
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as link:
        link.bind((interface, 0))
        _, _, _, kind, hardware = link.getsockname()
        if kind != 1:  # no Ethernet
            return
        if address.version == 4:
            # Some devices listen only to requests, some only to answers.
            for operation, target in (1, bytes(6)), (2, hardware):
                packet = struct.pack("!HHBBH", 1, 0x0800, 6, 4, operation)
                packet += hardware + address.packed + target + address.packed
                link.send(b"\xff" * 6 + hardware + b"\x08\x06" + packet)
            return
    with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as sender:
        index = socket.if_nametoindex(interface)
        sender.bind((str(address), 0, 0, index))
        sender.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_IF, index)
        sender.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
        # Type 136 with the flag "override"; the kernel adds the checksum.
        advertisement = struct.pack("!BBHI", 136, 0, 0, 1 << 29) + address.packed + b"\x02\x01" + hardware
        sender.sendto(advertisement, ("ff02::1", 0, 0, index))


if __name__ == "__main__":
    main()
