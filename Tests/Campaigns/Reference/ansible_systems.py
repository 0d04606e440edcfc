"""The playbook replace_patroni on Debian hosts that imitate other systems. Each step returns what it has shown."""

import contextlib
import os
import pathlib
import shutil
import subprocess
import tempfile

import ansible_cluster as cluster
import ansible_patroni as patroni
import ansible_site as site
from ansible_patroni import PLAYBOOK, TARGET
from ansible_site import Run, require
from ansible_starts import erase
from hosts import MEMBERS, SHARE, on_each
from machine import ROOT

RED_HAT_FILE = "/etc/patroni/patroni.yml"
# What the unit of PGDG's package has beyond Patroni's example.
RED_HAT_UNIT = f"Environment=PATRONI_CONFIG_LOCATION={RED_HAT_FILE}\nKillSignal=SIGINT\n"


def pose_as(host, name, version):
    host.run("rm /etc/os-release")
    identifier = name.split()[0].lower()
    host.write("/etc/os-release", f'NAME="{name}"\nID={identifier}\nVERSION_ID="{version}"\n')
    if identifier == "rocky":
        host.write("/etc/redhat-release", f"{name} release {version}\n")


@contextlib.contextmanager
def imitating(name, version):
    try:
        on_each(MEMBERS, lambda host: pose_as(host, name, version))
        yield
    finally:
        for host in MEMBERS:
            host.run("ln -sf ../usr/lib/os-release /etc/os-release\nrm -f /etc/redhat-release")


def refuse_release(name, old, version):
    """One member that is too old keeps the playbook from changing any."""
    pose_as(MEMBERS[2], name, old)
    run = Run(command=PLAYBOOK, refusal=f" {old}. The playbook needs")
    traces = on_each(MEMBERS, lambda host: host.output("ls -d /etc/matriarch /var/cache/matriarch.* 2>/dev/null"))
    require(run.changed == 0 and not any(traces), f"a host was changed before the refusal: {traces}")
    pose_as(MEMBERS[2], name, version)


def replace_on_ubuntu():
    patroni.create()
    on_each(MEMBERS, lambda host: host.run("apt-get -y install --no-install-recommends needrestart", seconds=300))
    for host in MEMBERS:
        host.write("/etc/needrestart/conf.d/automatic.conf", "$nrconf{restart} = 'a';\n")
        # As an update of a library leaves it. Whenever apt installs something, needrestart then restarts Patroni.
        host.run("""library=$(readlink -f /usr/lib/*/libz.so.1)
            cp $library $library.new && mv $library.new $library
            rm -f /var/cache/matriarch.*
            needrestart -b -r l | grep patroni.service""")
    site.write_inventory(site.with_repository(patroni.INVENTORY))
    with imitating("Ubuntu", "22.04"), cluster.writing(switchovers=1, target=TARGET) as client:
        refuse_release("Ubuntu", "20.04", "22.04")
        Run(refusal="supports only Debian")
        patroni.require_return_to_patroni()
        Run(command=PLAYBOOK)
        patroni.require_replaced()
    on_each(MEMBERS, lambda host: host.run("rm /etc/needrestart/conf.d/automatic.conf"))
    return ("20.04 is refused before any change; on 22.04, a failure on the first standby leaves the others running, "
            f"despite needrestart; then Matriarch replaced all three; {client.summary}")


def build_rpm(spec, target, *definitions):
    with tempfile.TemporaryDirectory() as top:
        definitions = (f"_topdir {top}", f"_rpmdir {target.parent}", f"_build_name_fmt {target.name}",
                       "_binary_payload w.ufdio", *definitions)
        result = subprocess.run(["rpmbuild", "-bb", *(f"--define={one}" for one in definitions), spec],
                                capture_output=True, text=True, check=False)
    require(result.returncode == 0, f"rpmbuild: {result.stderr[-1500:]}")


def wrap_rpm(target, version):
    """Packs the files of the .deb under test, with the real spec file."""
    with tempfile.TemporaryDirectory() as directory:
        tree = pathlib.Path(directory)
        subprocess.run(["dpkg-deb", "--extract", os.environ["MATRIARCH_PACKAGE"], tree], check=True)
        for unwanted in ("etc/needrestart", "usr/share/zsh"):
            shutil.rmtree(tree / unwanted, ignore_errors=True)
        # Those that a debug build takes from Swift.
        for library in tree.glob("usr/lib/*.so"):
            shutil.move(library, SHARE / library.name)
            for host in MEMBERS:
                host.run(f"cp /mnt/share/{library.name} /usr/lib/")
        for name in ("man/man1/matriarch.1.gz", "man/man5/matriarch.yml.5.gz", "bash-completion/completions/matriarch",
                     "fish/vendor_completions.d/matriarch.fish", "zsh/site-functions/_matriarch"):
            (tree / "usr/share" / name).parent.mkdir(parents=True, exist_ok=True)
            (tree / "usr/share" / name).touch()
        with open(tree / "usr/bin/matriarch", "a") as program:
            program.write(version)
        build_rpm(ROOT / "examples/packages/matriarch.spec", target, f"version {version}", f"tree {tree}",
                  "maintainer none")


def make_rpms():
    """The package, its next version, and one that tells rpm of what Debian provides."""
    first = SHARE / "matriarch.rpm"
    if built := list(pathlib.Path(os.environ["MATRIARCH_PACKAGE"]).parent.glob("matriarch-*.rpm")):
        shutil.copyfile(built[0], first)
    else:
        wrap_rpm(first, "0")
    wrap_rpm(SHARE / "next.rpm", "99")
    needs = subprocess.check_output(["rpm", "-qpR", first, SHARE / "next.rpm"], text=True).splitlines()
    provides = "".join(f"Provides: {one}\n" for one in set(needs) if not one.startswith("rpmlib("))
    (SHARE / "system.spec").write_text(
        "Name: system\nVersion: 9\nRelease: 1\nSummary: none\nLicense: none\nProvides: system-release(releasever) = 9\n"
        f"{provides}%description\n%files\n")
    build_rpm(SHARE / "system.spec", SHARE / "system.rpm")


def start_as_on_red_hat(host):
    file = patroni.prepare(host)
    installation = pathlib.Path(file["postgresql"]["bin_dir"]).parent
    version = installation.name
    host.run(f"""apt-get -y install --no-install-recommends dnf rpm
        apt-get -y satisfy "$(dpkg-deb --field /mnt/share/matriarch.deb Depends)"
        mkdir -p /etc/rpm /etc/yum.repos.d /etc/pki/rpm-gpg
        echo '%_dbpath /var/lib/rpm' >/etc/rpm/macros
        rpm --upgrade --replacepkgs /mnt/share/system.rpm
        rm -f /var/cache/matriarch.*
        mv {installation} /usr/pgsql-{version}
        ln -s /usr/pgsql-{version}/bin/psql /usr/local/bin/
        install -d -o postgres -g postgres -m 700 /var/lib/pgsql /var/lib/pgsql/{version}""", seconds=900)
    file["postgresql"] |= {"bin_dir": f"/usr/pgsql-{version}/bin", "data_dir": f"/var/lib/pgsql/{version}/data"}
    patroni.start_from_pip(host, file, RED_HAT_FILE, RED_HAT_UNIT, "${PATRONI_CONFIG_LOCATION}")


def leave_red_hat():
    erase()
    on_each(MEMBERS, lambda host: host.run("""for place in /usr/pgsql-*; do
            mv $place /usr/lib/postgresql/${place#*-}
        done
        rm -rf /var/lib/pgsql /usr/local/bin/psql /etc/yum.repos.d/matriarch.repo
        ! rpm --quiet -q matriarch || rpm --erase matriarch"""))


def upgrade_from_rpm_repository():
    """The playbook must reach the agents in the kept units, and must not go back to the older file."""
    site.publish(SHARE / "next.rpm")
    before, inventory = on_each(MEMBERS, patroni.state), site.inventory()
    site.write_inventory(site.with_repository(inventory) + "matriarch_version=99\n")
    Run(command=PLAYBOOK)
    require(on_each(MEMBERS, patroni.state) == before, "the upgrade has restarted something")
    for host in MEMBERS:
        host.run("rpm -q matriarch-99\ncmp /usr/bin/matriarch /proc/$(systemctl show -p MainPID --value patroni)/exe")
    site.write_inventory(inventory)
    Run(command=PLAYBOOK, refusal="is newer")


def replace_on_red_hat():
    erase()
    make_rpms()
    patroni.create(start_as_on_red_hat)
    site.as_admin("cp /mnt/share/matriarch.rpm .")
    with imitating("Rocky Linux", "9.5"), cluster.writing(switchovers=1, target=TARGET) as client:
        Run(command=PLAYBOOK, refusal="cannot install matriarch.deb")
        site.write_inventory(patroni.INVENTORY.replace(".deb", ".rpm") + "matriarch_patroni_keep_unit=true\n")
        refuse_release("Rocky Linux", "8.10", "9.5")
        Run("--check", PLAYBOOK)
        patroni.require_return_to_patroni("patroni")
        # Without the kept unit, the playbook compares the variables of the two.
        Run("--check -e matriarch_patroni_keep_unit=false", PLAYBOOK)
        Run(command=PLAYBOOK)
        patroni.require_replaced("patroni")
        upgrade_from_rpm_repository()
        host = patroni.standbys()[0]
        output = host.run("dnf -y --disablerepo=matriarch downgrade /mnt/share/matriarch.rpm")
        require("patroni.service still runs the old version" in output, f"dnf says: {output}")
        patroni.remove_package(host, "dnf -y remove matriarch")
    leave_red_hat()
    return ("release 8 is refused before any change; on 9, a failure on the first standby leaves the others running; "
            "then Matriarch replaced all three in the unit patroni, and was upgraded from a repository; the removal of "
            f"the .rpm stops the unit; {client.summary}")
