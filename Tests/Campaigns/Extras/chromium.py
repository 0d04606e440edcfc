"""A headless Chromium, which keeps its profile and its log in the working directory."""

import fcntl
import json
import os
import select
import subprocess


class Navigated(Exception):
    """The page was replaced while it was being asked, as by a redirect."""


class Chromium:
    """Speaks the DevTools protocol over the descriptors 3 and 4."""

    def __init__(self, options=""):
        (theirs, self.orders), (self.answers, out) = os.pipe(), os.pipe()
        theirs, out = (fcntl.fcntl(one, fcntl.F_DUPFD, 50) for one in (theirs, out))
        options += " --headless --no-sandbox --no-proxy-server --disable-gpu --hide-scrollbars"
        options += " --remote-debugging-pipe --user-data-dir=browser"
        self.process = subprocess.Popen(
            ["bash", "-c", f"exec chromium {options} 3<&{theirs} 4>&{out} 2>browser.log"], pass_fds=(theirs, out))
        self.number, self.rest, self.session, self.complaints, self.requests = 0, b"", {}, [], []
        target = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", flatten=True, **target)
        for domain in ("Runtime", "Log", "Network", "Accessibility"):
            self.call(f"{domain}.enable")
        self.call("Emulation.setFocusEmulationEnabled", enabled=True)

    def call(self, method, **params):
        self.number += 1
        order = {"id": self.number, "method": method, "params": params, **self.session}
        os.write(self.orders, json.dumps(order).encode() + b"\0")
        while True:
            while b"\0" not in self.rest:
                assert select.select([self.answers], [], [], 60)[0], f"Chromium does not answer {method}"
                assert (more := os.read(self.answers, 1 << 20)), "Chromium has ended"
                self.rest += more
            text, _, self.rest = self.rest.partition(b"\0")
            message = json.loads(text)
            if message.get("method") == "Runtime.exceptionThrown" or '"source":"security"' in text.decode():
                self.complaints.append(message)
            if message.get("method") == "Network.requestWillBeSent":
                self.requests.append(message["params"]["request"]["url"])
            if message.get("id") == self.number:
                if "navigated" in message.get("error", {}).get("message", ""):
                    raise Navigated(message)
                assert "error" not in message, message
                return message["result"]

    def value(self, expression):
        result = self.call("Runtime.evaluate", expression=expression, returnByValue=True)
        assert "exceptionDetails" not in result, result
        return result["result"].get("value")

    def key(self, name, code, **more):
        for kind in ("keyDown", "keyUp"):
            self.call("Input.dispatchKeyEvent", type=kind, key=name, windowsVirtualKeyCode=code, **more)
