"""Follows the page through a real failover and a switchover, in Chromium. Started by extras.sh."""

import base64
import os
import pathlib

import manual
from chromium import Chromium
from cluster import others
from common import CLUSTER, begin, configure, edit, end, healthy, ok, shell, wait
from hosts import MEMBERS
from machine import ROOT

LOGIN = {"Authorization": "Basic " + base64.b64encode(manual.OPERATOR.encode()).decode()}
MARKUP = "<img src=x onerror=alert(1)>"


class Browser(Chromium):
    def __init__(self):
        super().__init__()
        self.call("Network.setExtraHTTPHeaders", headers=LOGIN)

    def shows(self, selector, *words):
        def look():
            text = self.value(f"document.querySelector('{selector}').innerText")
            assert all(word in text for word in words), text
            return text

        wait(f"{selector} shows {words}", look, 60)
        ok(f"{selector} shows {', '.join(words)}")

    def press(self, selector, word):
        """With the keyboard."""
        wait(f"{word} gets the focus", lambda: self.value(
            f"[...document.querySelectorAll('{selector}')].find(one => one.innerText.includes('{word}')).focus(); true"), 60)
        self.key("Enter", 13, text="\r")

    def picture(self, name, width, colours):
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": colours}])
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=600, deviceScaleFactor=1, mobile=False)
        assert self.value("document.documentElement.scrollWidth") <= width, f"the page is wider than {width} pixels"
        image = self.call("Page.captureScreenshot", captureBeyondViewport=True, clip={
            "x": 0, "y": 0, "width": width, "height": self.value("document.documentElement.scrollHeight"), "scale": 1})
        place = ROOT / "docs/tasks" if os.environ.get("MATRIARCH_RECORD") == "1" else pathlib.Path()
        (place / f"page-{name}.png").write_bytes(base64.b64decode(image["data"]))


def fetch(host, path, **login):
    return host.ask(path, seconds=10, **login)


def set_zone(host, zone):
    edit(f"tags: {{zone: '{zone}'}}", [host])


def failover(browser, old):
    browser.press(".node", f"{old.name}")
    browser.shows("#what-if", f"If the host of {old.name} fails now", "would become the leader", "No acknowledged commit would be lost")
    old.cut_power()
    browser.shows("#verdict", "attention", f"{old.name}")
    browser.picture("phone", 390, "dark")
    browser.shows("#events", f"Failover from {old.name} to")
    old.switch_on()
    new = healthy()
    browser.shows("#verdict", f"{new.name} is the leader. Nothing is wrong.")
    browser.press(".event > summary", "Failover")
    browser.shows(".event[open]", f"{old.name} stopped responding", f"{new.name} took the leader key", "promotion", "came back")
    browser.press(".event[open] details summary", "took the leader key")
    browser.shows(".event[open]", "[race.acquire]", "position=")
    browser.press(".event[open] details summary", "took the leader key")
    return new


def run(options):
    begin()
    configure()
    edit("bootstrap: {dcs: {ttl: 8, loop_wait: 2, retry_timeout: 3}}")
    for host, zone in zip(MEMBERS, ("east", "north", "west")):
        set_zone(host, zone)
        # A killed agent stays down until the test starts it.
        host.write("/etc/systemd/system/matriarch.service.d/test.conf", "[Service]\nRestart=no\n")
    CLUSTER.start()
    first = healthy()
    server = others(first)[0]
    size = sum(len(fetch(server, path)[1].encode()) for path in ("/ui", "/ui/page.css", "/ui/page.js"))
    assert 0 < size < 150_000 and fetch(server, "/ui/now", login=None)[0] == 401 and fetch(server, "/", login=None)[0] == 503
    ok(f"the page has {size} bytes, and needs the password")

    browser = Browser()
    browser.call("Page.navigate", url=f"http://{server.address}:8008/ui")
    browser.shows("#verdict", f"{first.name} is the leader. Nothing is wrong.")
    shell("matriarch backup create; matriarch edit-config -s maximum_lag_on_failover=2097152 --force")
    browser.shows("#events", "maximum_lag_on_failover = 2097152")
    second = failover(browser, first)

    browser.press(".node", f"{first.name}")
    browser.press(".node", f"{first.name}")
    browser.shows("#what-if", f"{second.name} would remain the leader", f"--candidate {first.name}")
    shell(browser.value("document.querySelector('.command code').innerText") + " --force")
    browser.shows("#events", f"Switchover from {second.name} to {first.name}")
    browser.shows("#verdict", f"{first.name} is the leader. Nothing is wrong.")
    browser.shows("#what-if", "or pg", "No acknowledged commit would be lost")
    browser.shows("#more", "The newest backup began", "would lose no commits", "in use")
    browser.picture("desktop", 1100, "light")
    browser.value("document.getElementById('scrub').focus()")
    browser.key("ArrowLeft", 37)
    browser.shows("#moment", "was the leader, since")
    nodes = browser.call("Accessibility.getFullAXTree")["nodes"]
    controls = [one for one in nodes if one.get("role", {}).get("value") in ("button", "slider", "combobox", "DisclosureTriangle")]
    assert len(controls) > 8 and all(one["name"]["value"] for one in controls), controls
    ok(f"a screen reader has a name for each of {len(controls)} controls")

    set_zone(server, MARKUP)
    shell(f"matriarch reload {server.name} --force; matriarch edit-config -p max_connections=120 --force")
    browser.shows("#members", MARKUP)
    browser.shows("#more", "max_connections: 100->120")
    assert browser.value("document.images.length") == 0 and not browser.complaints, browser.complaints
    ok("a tag stays text, and the browser has no complaint")

    for host in MEMBERS:
        host.run("systemctl kill --kill-whom=main --signal=KILL matriarch")
        if host is server:
            browser.shows("#verdict", "cannot show the cluster", "Ask pg")
        wait("the agent is back", lambda: host.run("systemctl start matriarch; echo") and fetch(host, "/liveness")[0] == 200)
    browser.call("Page.reload")
    browser.shows("#events", f"Failover from {first.name} to {second.name}")
    edit("restapi: {ui: false}", [server])
    shell(f"matriarch reload {server.name} --force")
    wait("the page is off", lambda: fetch(server, "/ui")[0] == 404)
    ok("restapi.ui: false")
    return end()
