"""Compares the SBOM's JavaScript with the theme that examples/packages/manual.sh has installed."""

import json
import pathlib
import re
import sys
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "examples/packages"))
import sbom  # noqa: E402


class Scripts(unittest.TestCase):
    def test_the_list_is_that_of_the_pinned_theme(self):
        requirements = (ROOT / "examples/packages/manual/requirements.txt").read_text().split()
        self.assertIn(f"{sbom.THEME}=={sbom.THEME_VERSION}", requirements, "update THEME_LIBRARIES in sbom.py")

    def test_every_bundled_library_is_listed(self):
        bundled = {sbom.THEME}
        for file in ROOT.glob(".build/manual/lib/*/site-packages/material/templates/assets/javascripts/**/*.map"):
            for source in json.loads(file.read_text())["sources"]:
                bundled.update(re.findall(r"node_modules/([^/]+)", source))
        self.assertCountEqual([one.spdx()["name"] for one in sbom.manual_scripts()], bundled)


class Locations(unittest.TestCase):
    def test_no_password_is_recorded(self):
        for url, expected in (
                ("https://me@corp:SECRET@host/a.git", "https://host/a.git"),
                ("HTTPS://SECRET@host/a", "HTTPS://host/a"),
                ("https://host/a?token=SECRET", "https://host/a"), ("ssh://git:SE@CRET@host/a", "ssh://git@host/a"),
                ("ssh://git@host:22/a", "ssh://git@host:22/a"), ("git@host:a.git", "git@host:a.git")):
            self.assertEqual(sbom.without_password(url), expected)


unittest.main()
