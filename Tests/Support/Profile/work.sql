-- One turn of a member's client: a report on a standby, and the load on a primary.
select pg_is_in_recovery() as is_standby \gset
\if :is_standby
    select sum(amount), pg_sleep(3) from profile.accounts;
\else
    update cron.job set active = true where not active;

    -- One transaction is always prepared. None stays so for long, because that would hold up vacuum.
    select format('commit prepared %L', gid) from pg_prepared_xacts where gid ~ '^profile ' order by prepared desc offset 1 \gexec
    begin;
    insert into profile.transfers values (now()) returning 'profile ' || gen_random_uuid() as name \gset
    prepare transaction :'name';

    update profile.accounts set amount = amount + 1 where id % 500 = (select floor(random() * 500)::int);
    insert into profile.sessions values (now());

    -- About 2.3 MB of WAL a second. That is the default wal_keep_size in a minute, and with the default max_wal_size it
    -- causes a checkpoint before checkpoint_timeout does. Messages cost little to write, to replay and to archive.
    select $$select pg_logical_emit_message(true, 'load', repeat(repeat('x', 1024), 512))$$, 'select pg_sleep(0.2)'
    from generate_series(1, 6) \gexec
\endif
