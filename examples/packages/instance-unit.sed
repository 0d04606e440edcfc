# Makes matriarch@.service out of matriarch.service.
1s/for the agent/for the agent of one of several clusters on a host/
s,/etc/systemd/system/matriarch\.service,/etc/systemd/system/matriarch@.service,
/^Description=/s/$/ (%i)/
/^ExecStart=/s,/etc/matriarch/matriarch\.yml,/etc/matriarch/clusters/%i.yml,
/^SyslogIdentifier=/s/$/@%i/
