"""The steps of the Ansible test in which a run must respect, or tell, what it finds. Each returns what it has shown."""

import json

import ansible_cluster as cluster
import ansible_site as site
from ansible_site import PROXIES, Run, require
from hosts import MEMBERS


def timings():
    settings = json.loads(MEMBERS[0].as_postgres("matriarch show-config --format json"))
    return settings.get("takeover_after"), settings.get("primary_start_timeout")


def edit(*assignments):
    MEMBERS[0].as_postgres("matriarch edit-config --force " + " ".join(f"-s {one}" for one in assignments))


def apply(variables, expected, *lines):
    site.set_variables(variables)
    report = Run(command=site.SETTINGS).report()
    require(timings() == expected, f"with {variables}, the timings are {timings()} instead of {expected}")
    require(all(line in report for line in lines), f"the summary lacks one of {lines}: {report}")


def keep_values():
    edit("takeover_after=5s", "primary_start_timeout=120")
    apply("{}", ("5s", 120), "Changed: no setting")
    edit("primary_start_timeout=0")
    apply("matriarch_dynamic_settings: {takeover_after: 2s, retry_timeout: 13, ttl: 40}", ("2s", 0),
          "takeover_after: from 5s to 2s")
    require(PROXIES[0].run("sysctl -n net.ipv4.tcp_retries2") == "7\n", "the kernel's limit ignores retry_timeout")
    edit("retry_timeout=10", "ttl=30", "primary_start_timeout=15")
    apply("matriarch_dynamic_settings: {synchronous_mode: false}", (None, None), "takeover_after: from 2s to (not set)")
    apply("{}", ("2s", 15), "synchronous_mode: from false to quorum")
    return ("an operator's timings stay unless the inventory names them; the playbook's own "
            "go and return with the synchronous mode; the summary has both values")


def report_failure():
    site.set_variables("matriarch_roles: [{name: app, pasword: hidden-word}]\n"
                       "matriarch_databases: [{name: app, extension: [pg_trgm]}]")
    run = Run(command=site.SETTINGS, refusal="did you mean password?")
    require("did you mean extensions?" in run.output and "hidden-word" not in run.output, run.output)
    require("No earlier task had made a change" in run.output, f"the refusal ends with: {run.output[-500:]}")
    site.set_variables("matriarch_pg_hba: [hostssl app app 10.9.0.0/24 scram-sha256]")
    Run(command=site.SETTINGS, refusal="PostgreSQL rejects pg_hba.conf").require_no_change()
    site.set_variables("matriarch_settings: {tags: {rack: a}}\n"
                       "matriarch_databases: [{name: app, owner: app, extensions: [no_such_extension]}]")
    end = Run(command=site.SETTINGS, refusal="no_such_extension").output.split("PLAY RECAP")[-1]
    require("Write the configuration file (pg1, pg2, pg3)" in end, f"the failed run ends with: {end}")
    site.set_variables("{}")
    require("has failed" not in Run(command=site.SETTINGS).output, "a successful run reports a failure")
    return f"typos in a role and a database get a suggestion in {len(run.output)} bytes; a failed run lists its changes"


def change_proxies():
    """A proxy is retired and returns. Meanwhile the other hosts are as an earlier release has left them."""
    def store_processes():
        return [host.run("systemctl show -p MainPID zookeeper") for host in MEMBERS]

    def limits():
        return {host.run("sysctl -n net.ipv4.tcp_retries2").strip() for host in MEMBERS}

    before, inventory = store_processes(), site.inventory()
    line = f"proxy2 ansible_host={PROXIES[1].address}\n"
    site.as_admin("rm credentials/main/*.store.crt")
    with cluster.writing(switchovers=0):
        site.write_inventory(inventory.replace(line, "") + "[matriarch_removed]\n" + line)
        try:
            Run(Run(refusal="would take away").permission() + " -e matriarch_limit_retransmissions=false")
            require(limits() == {"15"}, f"the limits were not removed: {limits()}")
        finally:
            site.write_inventory(inventory)
        report = Run().report()
        require(limits() == {"15"} and "matriarch_limit_retransmissions" in report, f"without a request: {report}")
        Run("-e matriarch_limit_retransmissions=true", site.SETTINGS)
        require(limits() == {"6"}, f"on request, the limits are {limits()}")
    require(store_processes() == before, "a server of the store has restarted")
    return "the store keeps running while a proxy goes and returns; existing hosts get the kernel's limit on request"
