#!/usr/bin/python3 -I
"""Tells HAProxy at once which server is the primary, through its runtime API. Health checks need some seconds for that.

In each member's file, with all your HAProxy servers (repeat --socket):

  postgresql:
    callbacks:
      on_start: &haproxy >-
        /usr/local/bin/haproxy.py --socket 10.0.0.31:9999 --backend postgres --confirm http://127.0.0.1:8008/primary
      on_stop: *haproxy
      on_restart: *haproxy
      on_role_change: *haproxy

In haproxy.cfg, the servers have the members' names. The admin socket has no password: only the members may reach it.

  global
    stats socket ipv4@10.0.0.31:9999 level admin
  backend postgres
    option httpchk OPTIONS /primary
    default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions
    server pg1 10.0.0.1:5432 check port 8008
    server pg2 10.0.0.2:5432 check port 8008

The new primary's server is marked as up and the others as down. Health checks go on and have the last word, so a
callback that did not arrive does no harm. Servers in maintenance stay there.
Needs Python 3.6. With Patroni, add --member NAME."""
import argparse
import concurrent.futures
import json
import os
import socket
import sys
import time


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--socket", required=True, action="append", metavar="PLACE",
                        help="HAProxy's admin socket, as a path or HOST:PORT; can be repeated")
    parser.add_argument("--backend", required=True, action="append", metavar="NAME",
                        help="a backend with the primary only; can be repeated")
    parser.add_argument("--member", metavar="NAME", help="this member's name; only Patroni does not tell it")
    parser.add_argument("--confirm", metavar="URL", help="become the primary only if this URL answers 200 within 10 s")
    parser.add_argument("action")
    parser.add_argument("role")
    parser.add_argument("scope")
    options = parser.parse_args()
    if options.action == "on_reload":
        return
    if not options.member and "MATRIARCH_EVENT_ID" in os.environ:
        options.member = json.loads(sys.stdin.readline() or "{}").get("member")
    if not options.member:
        parser.error("--member is needed")
    leads = options.role in ("primary", "master") and options.action != "on_stop"
    if leads and options.confirm and not confirmed(options.confirm):
        sys.exit("{} does not answer 200, so HAProxy is not told".format(options.confirm))

    def work(place):
        try:
            for backend in options.backend:
                tell(place, backend, options.member, leads)
        except (OSError, RuntimeError) as error:
            return "HAProxy at {}: {}".format(place, error)

    # At the same time, so that one that is down does not delay the others.
    with concurrent.futures.ThreadPoolExecutor(len(options.socket)) as pool:
        failures = list(filter(None, pool.map(work, options.socket)))
    if failures:
        sys.exit("\n".join(failures))


def tell(place, backend, member, leads):
    state = ask(place, "show servers state " + backend)
    servers = [line.split()[3] for line in state.splitlines()[2:] if line]
    if member not in servers:
        raise RuntimeError("no server {} in backend {}: {}".format(member, backend, state if not servers else servers))
    # The old primary goes first, so that there are never two.
    down = [server for server in servers if server != member] if leads else [member]
    commands = ["set server {}/{} health down".format(backend, server) for server in down]
    if leads:
        commands.append("set server {}/{} health up".format(backend, member))
    answer = ask(place, "; ".join(commands)).strip()
    if answer:
        raise RuntimeError(answer)


def ask(place, command):
    """Sends a command to the runtime API and returns the answer."""
    if place.startswith("/"):
        connection = socket.socket(socket.AF_UNIX)
        connection.settimeout(5)
        connection.connect(place)
    else:
        host, _, port = place.rpartition(":")
        connection = socket.create_connection((host.strip("[]"), port), timeout=5)
    with connection:
        connection.sendall(command.encode() + b"\n")
        return connection.makefile(errors="replace").read(1 << 20)


def confirmed(url):
    """Whether the URL answers 200. Right after a promotion that may take a moment."""
    # These take long to load, and clients wait.
    import http.client
    import ssl
    import urllib.request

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


if __name__ == "__main__":
    main()
