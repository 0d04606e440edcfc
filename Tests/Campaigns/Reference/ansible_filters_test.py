"""What the Ansible collection counts as taken away, misspelled or its own. Needs no hosts and no Ansible."""

import pathlib
import sys
import unittest

COLLECTION = pathlib.Path(__file__).resolve().parents[3] / "examples/ansible"
sys.path.insert(0, str(COLLECTION / "plugins/filter"))
from names import unknown_settings, wrong_entries  # noqa: E402
from removals import removals  # noqa: E402
from settings import changed_settings, retransmissions, timings_to_remove, timings_to_set  # noqa: E402

CLIENTS = "hostssl app alice 10.1.0.0/24 scram-sha-256"
MEMBER = ["hostssl replication replicator 10.0.0.3/32 scram-sha-256", "hostssl all all 10.0.0.3/32 scram-sha-256"]


def names(present, wanted, members=()):
    return [one["name"] for one in removals(present, wanted, list(members))]


def lost(before, after, members=()):
    return names({"pg_hba": before}, {"pg_hba": after}, members)


class Removals(unittest.TestCase):
    def test_access_that_stays(self):
        for after in (
            [CLIENTS + "  # a comment", "# another"],
            ["host all all all scram-sha-256"],
            ["hostssl app,other bob,alice 10.0.0.0 255.0.0.0 scram-sha-256"],
            ["hostssl app bob all reject", "host all all 10.2.0.0/16 reject", "host all all ::/0 reject", CLIENTS],
            [CLIENTS, "host all all all reject"],
        ):
            self.assertEqual(lost([CLIENTS], after), [], after)

    def test_access_that_is_lost(self):
        for after in (
            [],
            [CLIENTS.replace("/24", "/25")],
            [CLIENTS.replace("alice", "bob")],
            [CLIENTS.replace("scram-sha-256", "cert")],
            [CLIENTS.replace("hostssl", "hostnossl")],
            [CLIENTS + " clientcert=verify-full"],
            ["host all all 10.1.0.7/32 reject", CLIENTS],
            ["host all +staff all reject", CLIENTS],
            ["host all all ::/0 scram-sha-256"],
        ):
            self.assertEqual(len(lost([CLIENTS], after)), 1, after)

    def test_unchanged_rules_lose_nothing(self):
        rules = ["local all postgres peer", "local all all md5", "host all all 10.1.0.7/32 reject", CLIENTS,
                 "host all all all reject", "host app bob all trust", "include more.conf"]
        self.assertEqual(lost(rules, rules), [])

    def test_a_typo_can_be_corrected(self):
        for right, wrong in (("sha-256", "sha256"), ("hostssl", "hostsl"), ("/24", "/244")):
            self.assertEqual(lost([CLIENTS.replace(right, wrong)], [CLIENTS]), [], wrong)

    def test_only_a_former_member_loses_its_rules_silently(self):
        self.assertEqual(lost(MEMBER, []), [])
        self.assertEqual(len(lost(MEMBER, ["host all all all scram-sha-256"], ["10.0.0.3"])), 1)
        self.assertEqual(len(lost(MEMBER[1:], [])), 1)
        self.assertEqual(len(lost([*MEMBER, "host app bob 10.0.0.3/32 md5"], [])), 1)

    def test_stores_with_ipv6(self):
        present = {"store": {"etcd3": {"hosts": ["[fd00::1]:2379", "[fd00::2]:2379"]}}}
        for url, expected in (("https://[fd00::2]:2479", []), ("https://[fd00::3]:2379", ["store:etcd3"])):
            self.assertEqual(names(present, {"store": {"etcd3": {"url": url}}}), expected)

    def test_another_store(self):
        present = {"store": {"etcd3": {"hosts": ["a:2379", "10.0.0.2:2379"]}}}
        for store, expected in (({"etcd3": {"url": "https://a:2479"}}, []),
                                ({"etcd3": {"hosts": "b:2379,10.0.0.3:2379"}}, ["store:etcd3"]),
                                ({"consul": {"host": "a"}}, ["store:etcd3"])):
            self.assertEqual(names(present, {"store": store}), expected)

    def test_the_store_of_a_plugin(self):
        present = {"has_file": True, "store": {"directory": {"path": "/a"}}}
        for store, expected in (({"directory": {"path": "/a"}}, []),
                                ({"directory": {"path": "/b"}}, ["store:directory"]),
                                ({"etcd3": {"host": "a"}}, ["store:directory"])):
            self.assertEqual(names(present, {"store": store, "store_plugin": "directory"}), expected)
        wanted = {"store": {"etcd3": {"host": "a"}}, "store_plugin": ""}
        self.assertEqual(names({"has_file": True, "store": {}}, wanted), ["store:plugin"])
        self.assertEqual(names({"has_file": False, "store": {}}, wanted), [])

    def test_a_password_in_a_rule_is_not_shown(self):
        found = removals({"pg_hba": ['host all all all ldap ldapbindpasswd="very secret"']}, {"pg_hba": []}, [])
        self.assertEqual([one["name"] for one in found], ["access:host:all:all:all:ldap"])
        self.assertNotIn("secret", str(found))

    def test_names_in_either_notation(self):
        present = {"names": "  IP Address:10.0.0.1, IP Address:0:0:0:0:0:0:0:1, DNS:DB.example.com, DNS:old"}
        self.assertEqual(names(present, {"names": "IP:10.0.0.1,IP:::1,DNS:db.example.com"}), ["name:DNS:old"])

    def test_only_what_the_run_touches_is_compared(self):
        present = {"version": "0.4.0", "is_newer": "yes", "archive": "/mnt/wal", "names": "DNS:db"}
        self.assertEqual(names(present, {"version": "0.3.0"}), ["downgrade:0.4.0:0.3.0"])
        self.assertEqual(names(present, {"archive": ""}), ["archive:/mnt/wal"])


class NamesBelowBootstrap(unittest.TestCase):
    def unknown(self, dcs):
        files = COLLECTION / "roles/prepare/files"
        known = [(files / name).read_text().split() for name in ("settings.txt", "parameters.txt")]
        found = unknown_settings({"bootstrap": {"dcs": dcs}}, "matriarch_settings", *known)
        return {one["name"]: one["nearest"] for one in found}

    def test_typos(self):
        dcs = {"loop_wiat": 5, "postgresql": {"parameters": {"work_men": 1}}, "something": 1}
        self.assertEqual(self.unknown(dcs), {"loop_wiat": "loop_wait", "work_men": "work_mem", "something": ""})

    def test_correct_names(self):
        dcs = {"ttl": 30, "slots": {"mine": {"type": "physical"}}, "postgresql": {"parameters": {"work_mem": 1}}}
        self.assertEqual(self.unknown(dcs), {})


class Entries(unittest.TestCase):
    def test_each_mistake_is_named_without_its_value(self):
        for entry, expected in (({"name": "app", "pasword": "secret"}, "did you mean password?"),
                                ({"name": "app", "password=secret": None}, "the keys are name, password."),
                                ({"password": "secret"}, "has no name"),
                                ("name=app password=secret", "must have the form")):
            [text] = wrong_entries([{"name": "right"}, entry], "matriarch_roles", ["name", "password"])
            self.assertIn(expected, text)
            self.assertNotIn("secret", text)


class Timings(unittest.TestCase):
    OWN = {"takeover_after": "2s", "primary_start_timeout": 15}

    def test_what_is_set(self):
        for current, is_requested, expected in (
            ({}, False, self.OWN),
            ({"takeover_after": "5s", "primary_start_timeout": 120}, True, {}),
            ({"takeover_after": 0, "primary_start_timeout": 0}, False, {}),
            ({"primary_start_timeout": 15}, False, {}),
            ({"primary_start_timeout": 120}, True, {"takeover_after": "2s"}),
            ({"primary_start_timeout": 120, "synchronous_mode": False}, False, {"takeover_after": "2s"}),
        ):
            found = timings_to_set({"synchronous_mode": "quorum"} | current, self.OWN, is_requested)
            self.assertEqual(found, expected, current)

    def test_what_is_removed(self):
        for current, expected in ((self.OWN, list(self.OWN)), ({}, []),
                                  ({"takeover_after": "5s", "primary_start_timeout": 0}, []),
                                  ({"takeover_after": "2s", "primary_start_timeout": 120}, ["takeover_after"])):
            self.assertEqual(timings_to_remove(current, self.OWN), dict.fromkeys(expected), current)

    def test_changes_have_both_values(self):
        before = {"ttl": 30, "pause": False, "postgresql": {"parameters": {"work_mem": "4MB"}}}
        after = {"ttl": 30, "pause": True, "postgresql": {"parameters": {}}, "loop_wait": 0}
        self.assertEqual(changed_settings(before, after), [
            "loop_wait: from (not set) to 0", "pause: from false to true",
            "postgresql.parameters.work_mem: from 4MB to (not set)"])

    def test_a_connection_survives_retry_timeout(self):
        for outages, expected in (([None, None], 6), ([3, 12], 6), (["13", 10], 7), ([30], 8), ([9999], 15),
                                  (["long"], 15)):
            self.assertEqual(retransmissions(outages, 6), expected, outages)


unittest.main()
