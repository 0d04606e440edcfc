# build.sh gives the version, the revision, the maintainer and the directory with the files, and for a program with plugins an epoch.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
# For the same bytes from every build.
%global _buildhost localhost
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

Name: matriarch
Version: %{version}
Release: %{revision}
%{?plugin_epoch:Epoch: %{plugin_epoch}}
Summary: High availability for PostgreSQL
License: Apache-2.0
Packager: %{maintainer}
# For the unit's ExecReload. rpmbuild adds the libraries by their sonames, so the libpq of PGDG suffices as Red Hat's does.
Requires: /usr/bin/kill /usr/bin/sed /usr/bin/tar /usr/bin/xargs
Requires(pre): /usr/sbin/useradd

%description
An agent beside each PostgreSQL server. The agents elect a leader through ZooKeeper, etcd or Consul, and replace it when
it fails. Takes Patroni's place.

%install
mkdir -p %{buildroot}
cp -r %{tree}/usr %{tree}/etc %{buildroot}/

%pre
# The numbers of PostgreSQL's own packages, so that all hosts agree on the owner of a shared archive.
getent group postgres >/dev/null || groupadd --system --gid 26 postgres || groupadd --system postgres
add_user() { useradd --system --gid postgres --home-dir /var/lib/pgsql --shell /bin/bash --comment 'PostgreSQL Server' "$@" postgres; }
getent passwd postgres >/dev/null || add_user --uid 26 || add_user

%post
/usr/share/matriarch/units.sh installed

%preun
# Not before an upgrade: agent and PostgreSQL run on.
if [ "$1" = 0 ]; then /usr/share/matriarch/units.sh removing; fi

%files
%defattr(-,root,root)
/usr/bin/*
/usr/lib/systemd/system/matriarch.service
/usr/lib/systemd/system/matriarch@.service
/usr/share/matriarch
/usr/share/man/man1/*
/usr/share/man/man5/*
/usr/share/bash-completion/completions/matriarch
/usr/share/fish/vendor_completions.d/matriarch.fish
/usr/share/zsh/site-functions/_matriarch
%doc /usr/share/doc/matriarch
%dir %attr(750, root, postgres) /etc/matriarch
