"""Uses the manual's site in Chromium, and checks that planted faults fail its build. Started by extras.sh."""

import base64
import functools
import http.server
import os
import pathlib
import shutil
import subprocess
import tempfile
import threading
import time
import unittest
from xml.etree import ElementTree

from chromium import Chromium, Navigated
from waiting import wait

ROOT = pathlib.Path(__file__).resolve().parents[3]
WORK = ROOT / ".build/site-test"
SITE = WORK / "html"
ARTICLE = "Sources/M/M.docc/Article.md"
SVG = "{http://www.w3.org/2000/svg}"
# What an operator types, and the pages of which one must be among the first three results.
SEARCHES = {
    "primary_stall_timeout": "reference/settings.html",
    "bin_dir": "reference/settings.html",
    "lease.deadline": "reference/messages.html",
    "disk full": "tasks/full-disk.html",
    "no leader": "tasks/troubleshooting.html",
    "zookeeper down": "tasks/outages.html",
    "rebuild replica": "tasks/reinitialize.html",
    "switchov": "tasks/switchover.html",
    "write plugin": "design/PluginsOfYourOwn.html",
}


def build(root, site):
    return subprocess.run(["bash", root / "examples/packages/manual.sh", site], capture_output=True, text=True)


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


class Reading(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        result = build(ROOT, SITE)
        assert result.returncode == 0, result.stderr

    def setUp(self):
        self.browser = Chromium("--host-resolver-rules='MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'")
        self.addCleanup(self.browser.process.wait)
        self.addCleanup(self.browser.process.terminate)

    def wait(self, expression):
        wait(expression, lambda: self.browser.value(f"Boolean({expression})"), 60, every=0.1, tolerates=Navigated)

    def open(self, url, width):
        self.browser.call("Emulation.setDeviceMetricsOverride", width=width, height=850, deviceScaleFactor=1,
                          mobile=False)
        self.browser.call("Page.navigate", url=url)
        self.wait(f"location.href == '{url}' && document.readyState == 'complete'")
        self.assertLessEqual(self.browser.value("document.documentElement.scrollWidth"), width, url)

    def picture(self, name):
        # The end of an animation.
        time.sleep(0.5)
        (WORK / f"{name}.png").write_bytes(base64.b64decode(self.browser.call("Page.captureScreenshot")["data"]))

    def search(self, words):
        self.browser.value("window.earlier = [...document.querySelectorAll('.md-search-result__link')]")
        self.browser.value("__search.checked || document.querySelector('.md-header [for=__search]').click()")
        self.browser.value("document.forms.search.query.focus(); document.forms.search.query.select()")
        self.browser.call("Input.insertText", text=words)
        self.browser.key("End", 35)
        self.wait("[...document.querySelectorAll('.md-search-result__item > a:first-child')].slice(0, 3)"
                  f".some(link => !earlier.includes(link) && link.href.match('{SEARCHES[words]}'))")

    def assert_stayed_in(self, base):
        self.assertIn(base + "search/worker.js", self.browser.requests)
        self.assertEqual([url for url in self.browser.requests if not url.startswith((base, "blob:", "data:"))], [])
        self.assertEqual(self.browser.complaints, [])

    def test_from_files(self):
        base = SITE.as_uri() + "/"
        for name, width in (("desktop", 1400), ("phone", 390)):
            for page in ("reference/settings", "tutorial/first-cluster"):
                self.open(f"{base}{page}.html", width)
                self.picture(f"{name}-{page.split('/')[-1]}")
            for words in SEARCHES:
                self.search(words)
                self.picture(f"{name}-search-{words.replace(' ', '-')}")
        self.search("primary_stall_timeout")
        row = '.md-search-result [href$="#primary_stall_timeout"]'
        self.open(self.browser.value(f"document.querySelector('{row}').href"), 1400)
        self.wait("document.querySelector('tr:target mark')")
        self.picture("desktop-result")
        self.assert_stayed_in(base)

    def test_pictures_are_shown(self):
        pictures = sorted((ROOT / "docs/pictures").iterdir())
        self.assertTrue(pictures)
        pages = {page: page.read_text() for page in sorted(SITE.rglob("*.html"))}
        for picture in pictures:
            with self.subTest(picture.name):
                svg = ElementTree.parse(picture).getroot()
                self.assertTrue(svg.findtext(SVG + "title") and svg.findtext(SVG + "desc"))
                # A git host shows neither these elements nor anything from another file.
                self.assertFalse({SVG + "script", SVG + "foreignObject"} & {element.tag for element in svg.iter()})
                self.assertNotRegex(picture.read_text(), r'@import|url\((?!#)|href="(?!#)')
                users = [page for page, html in pages.items() if f'pictures/{picture.name}"' in html]
                self.assertTrue(users, "no page shows it")
                image = f"document.querySelector('img[src$=\"/{picture.name}\"]')"
                for scheme, palette in (("light", "default"), ("dark", "slate")):
                    self.browser.call("Emulation.setEmulatedMedia",
                                      features=[{"name": "prefers-color-scheme", "value": scheme}])
                    self.open(f"{users[0].as_uri()}?{picture.stem}-{scheme}", 1400)
                    self.wait(f"document.body.dataset.mdColorScheme == '{palette}'")
                    self.assertEqual(self.browser.value(f"{image}.naturalWidth"), int(svg.get("width")))
                    self.assertTrue(self.browser.value(f"{image}.alt"))
                    self.browser.value(f"{image}.scrollIntoView({{block: 'center'}})")
                    self.picture(f"{scheme}-{picture.stem}")
        self.assert_stayed_in(SITE.as_uri() + "/")

    def test_design_documents_need_no_network(self):
        """The theme would fetch a script for this page's Mermaid diagrams if it recognized them."""
        self.open(f"{SITE.as_uri()}/design/HighAvailability.html", 1400)
        self.picture("desktop-design")
        self.assert_stayed_in(SITE.as_uri() + "/")

    def test_from_a_server(self):
        with http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(QuietHandler, directory=WORK)) as web:
            threading.Thread(target=web.serve_forever, daemon=True).start()
            base = f"http://127.0.0.1:{web.server_port}/html/"
            self.open(base + "index.html", 1400)
            self.search("no leader")
            self.assert_stayed_in(base)
            web.shutdown()


class Building(unittest.TestCase):
    def setUp(self):
        """A repository with a manual of one page, and a DocC catalog."""
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in (".build", ".mkdocs.yml", "Tests"):
            (self.root / name).symlink_to(ROOT / name)
        shutil.copytree(ROOT / "examples/packages", self.root / "examples/packages")
        (self.root / "docs/tasks").mkdir(parents=True)
        self.write("CHANGELOG.md", "## 0.3.0\n\n[a](docs/tasks/a.md#1-install)")
        self.write("docs/README.md", "## Tasks\n\n- [A](tasks/a.md): a page\n\n## Design\n\n"
                   f"- [M](../Sources/M/M.docc/M.md): a module\n- [Article](../{ARTICLE}): an article")
        (self.root / ARTICLE).parent.mkdir(parents=True)
        self.write("Sources/M/M.docc/M.md", "# ``M``\n\n## Topics\n\n### Group\n- <doc:Article>\n- ``Type/run(_:)``")
        self.write(ARTICLE, "# An article\n\n``M`` [t](doc:M#Topics) [a](../../../docs/tasks/a.md)\n\n"
                   "```\n``as/is``\n```")
        self.write("docs/tasks/a.md", "## 1. Install\n## The playbook's `pg_hba` & more\n## 1. Install\n\n"
                   "[a](#1-install-1) [b](#the-playbooks-pg_hba--more) [c](../../CHANGELOG.md#030) [d](../../Tests)")

    def write(self, name, text):
        with open(self.root / name, "a") as file:
            file.write(text + "\n\n")

    def test_anchors_are_githubs_and_other_files_are_named(self):
        result = build(self.root, self.root / "html")
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertIn("d (<code>Tests</code>)", (self.root / "html/tasks/a.html").read_text())

    def test_docc_pages_are_converted(self):
        result = build(self.root, self.root / "html")
        self.assertEqual(result.returncode, 0, result.stderr)
        for page, html in (
            ("index", '<a href="design/Article.html">Article</a>'),
            ("design/M", '<li><a href="Article.html">An article</a></li>'),
            ("design/M", "<li><code>Type.run(_:)</code></li>"),
            ("design/Article", '<a href="M.html"><code>M</code></a>'),
            ("design/Article", '<a href="M.html#topics">t</a>'),
            ("design/Article", '<a href="../tasks/a.html">a</a>'),
            ("design/Article", "``as/is``"),
        ):
            self.assertIn(html, (self.root / f"html/{page}.html").read_text())

    def test_two_builds_are_equal(self):
        sites = []
        for _ in range(2):
            self.setUp()
            site = self.root / "html"
            self.assertEqual(build(self.root, site).returncode, 0)
            sites.append({file.relative_to(site): file.read_bytes() for file in site.rglob("*") if file.is_file()})
        first, second = sites
        self.assertEqual([name for name in first | second if first.get(name) != second.get(name)], [])

    def test_planted_faults_fail(self):
        for name, text, word in (
            ("docs/tasks/a.md", "[x](dead.md)", "dead.md"),
            ("docs/tasks/a.md", "[x](#dead)", "#dead"),
            ("docs/tasks/a.md", "[x](../../dead.sh)", "dead.sh"),
            ("CHANGELOG.md", "[x](docs/tasks/a.md#dead)", "#dead"),
            ("docs/tasks/unlisted.md", "# Unlisted", "unlisted.md"),
            ("docs/tasks/a.md", "![x](../pictures/dead.svg)", "dead.svg"),
            (ARTICLE, "<doc:Dead>", "Dead.md"),
            ("Sources/M/M.docc/Unlisted.md", "# Unlisted", "Unlisted.md"),
        ):
            with self.subTest(text):
                self.setUp()
                self.write(name, text)
                result = build(self.root, self.root / "html")
                self.assertEqual(result.returncode, 1)
                self.assertRegex(result.stderr, f"error: .*{word}")

    def test_other_files_are_not_deleted(self):
        self.assertEqual(build(self.root, self.root / "docs/tasks").returncode, 2)


if __name__ == "__main__":
    shutil.rmtree(WORK, ignore_errors=True)
    WORK.mkdir(parents=True)
    os.chdir(WORK)
    result = unittest.main(exit=False, verbosity=2).result
    failed = len({getattr(test, "test_case", test).id() for test, _ in result.failures + result.errors})
    print(f"{max(0, result.testsRun - failed)} passed, {failed} failed")
    raise SystemExit(not result.wasSuccessful())
