"""Which sessions examples/clients/haproxy-reload.lua closes, with a real HAProxy and imitated members.

MATRIARCH_HAPROXY names another program than /usr/sbin/haproxy."""

import contextlib
import http.server
import os
import pathlib
import re
import signal
import socket
import socketserver
import subprocess
import sys
import tempfile
import threading
import time
import unittest

EXAMPLES = pathlib.Path(__file__).resolve().parents[3] / "examples/clients"
PROGRAM = os.environ.get("MATRIARCH_HAPROXY", "/usr/sbin/haproxy")
# What the REST API at each address responds to with 200. None: it accepts the connection, and does not respond.
roles = {}


class API(http.server.BaseHTTPRequestHandler):
    def do_OPTIONS(self):
        address = self.connection.getsockname()[0]
        while roles[address] is None:
            time.sleep(0.1)
        self.send_response(200 if self.path.startswith(f"/{roles[address]}") else 503)
        self.end_headers()

    def log_message(self, *_):
        pass


class Database(socketserver.BaseRequestHandler):
    """Responds with its address, whatever its role. So only HAProxy ends a session."""

    def handle(self):
        while self.request.recv(1):
            self.request.sendall(self.request.getsockname()[0].encode())


class Server(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def handle_error(self, *_):
        """HAProxy resets its connections."""


def wait(what, condition):
    deadline = time.monotonic() + 60
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out: {what}")
        time.sleep(0.1)
    return result


def reached(session):
    """The server's address, or nothing if the session is closed."""
    with contextlib.suppress(ConnectionError):
        session.sendall(b"?")
        return session.recv(100).decode()
    return ""


class ReloadTests(unittest.TestCase):
    def setUp(self):
        roles.update({"10.0.0.1": "primary", "10.0.0.2": "replica", "10.0.0.3": "none", "10.0.0.4": "none"})
        self.file = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "haproxy.cfg"
        text = (EXAMPLES / "haproxy.cfg").read_text().replace("/etc/haproxy", str(EXAMPLES))
        self.file.write_text(re.sub(r"(?m)^ *(user|group) .*\n", "", text))
        self.master = subprocess.Popen([PROGRAM, "-W", "-S", "127.0.0.1:9999", "-q", "-f", self.file])
        self.addCleanup(self.master.wait, 60)
        self.addCleanup(self.master.terminate)
        self.writer = self.connect(5000, "10.0.0.1")

    def connect(self, port, address):
        def attempt():
            with contextlib.suppress(ConnectionError):
                session = self.enterContext(socket.create_connection(("127.0.0.1", port), 60))
                return session if reached(session) == address else session.close()

        return wait(f"port {port} leads to {address}", attempt)

    def workers(self):
        """Waits until the master responds, because it ignores a signal while it starts or reloads."""
        def ask():
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", 9999), 5) as link:
                link.sendall(b"show proc; quit\n")
                with link.makefile() as lines:
                    return set(map(int, re.findall(r"(?m)^(\d+) +worker", lines.read())))

        return wait("the master responds", ask)

    def reload(self, old="", new=""):
        """Returns the number of the new process."""
        self.file.write_text(self.file.read_text().replace(old, new))
        before = self.workers()
        self.master.send_signal(signal.SIGUSR2)
        return wait("a new process starts", lambda: self.workers() - before).pop()

    def assert_survives(self, *sessions):
        # Longer than two failed checks, and than the script's timeout.
        time.sleep(3.5)
        self.assertTrue(all(map(reached, sessions)))

    def assert_closed(self, *sessions):
        wait("the sessions are closed", lambda: not any(map(reached, sessions)))

    def test_each_old_process_leaves_a_replaced_primary(self):
        reader = self.connect(5001, "10.0.0.2")
        self.reload()
        second = self.connect(5000, "10.0.0.1")
        self.reload()
        self.assert_survives(self.writer, second, reader)
        roles.update({"10.0.0.1": "none", "10.0.0.3": "primary"})
        self.assert_closed(self.writer, second)
        self.assert_survives(reader, self.connect(5000, "10.0.0.3"))
        reader.close()
        wait("the old processes end", lambda: len(self.workers()) == 1)

    def test_failed_checks_alone_close_nothing(self):
        self.reload()
        roles["10.0.0.1"] = "none"
        self.assert_survives(self.writer)
        # The new process regards the others as up until their first checks end.
        roles.update({"10.0.0.2": None, "10.0.0.3": None})
        self.reload()
        self.assert_survives(self.writer)

    def test_the_primary_gets_another_name(self):
        self.reload("server pg1 ", "server first ")
        self.assert_survives(self.writer)

    def test_the_primary_gets_another_address(self):
        roles["10.0.0.4"] = "primary"
        self.reload("10.0.0.1:", "10.0.0.4:")
        self.assert_survives(self.writer)

    def test_a_removed_primary_is_replaced_by_a_new_member(self):
        self.reload("pg1 10.0.0.1:", "pg4 10.0.0.4:")
        self.assert_survives(self.writer)
        roles["10.0.0.4"] = "primary"
        self.assert_closed(self.writer)

    def test_the_last_check_of_the_former_primary_need_not_end(self):
        self.reload("timeout check 8s", "timeout check 1h")
        roles.update({"10.0.0.1": None, "10.0.0.3": "primary"})
        self.assert_closed(self.writer)

    def test_the_current_process_pauses(self):
        worker = self.reload()
        os.kill(worker, signal.SIGSTOP)
        try:
            self.assert_survives(self.writer)
        finally:
            os.kill(worker, signal.SIGCONT)
        roles.update({"10.0.0.1": "none", "10.0.0.3": "primary"})
        self.assert_closed(self.writer)


if __name__ == "__main__":
    if sys.argv[1:2] != ["--inside"]:
        os.execlp("unshare", "unshare", "--map-root-user", "--net", sys.executable, __file__, "--inside", *sys.argv[1:])
    del sys.argv[1]
    subprocess.run("ip link set lo up && ip address add 10.0.0.1/24 dev lo", shell=True, check=True)
    for port, handler in ((8008, API), (5432, Database)):
        threading.Thread(target=Server(("", port), handler).serve_forever, daemon=True).start()
    unittest.main()
