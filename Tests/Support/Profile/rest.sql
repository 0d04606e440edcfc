-- Ends the writes that go on without a client. Fails while one is under way. The next turn of work.sql resumes them.
update cron.job set active = false where active;
select format('commit prepared %L', gid) from pg_prepared_xacts where gid ~ '^profile ' \gexec
do $$ begin
    assert not exists (select from pg_stat_activity where application_name = 'profile client'), 'a client is connected';
    assert not exists (select from pg_prepared_xacts where gid ~ '^profile '), 'a transaction is prepared';
    assert not exists (select from pg_stat_activity where backend_type = 'pg_cron'
                       or backend_type = 'pg_cron launcher' and wait_event_type is distinct from 'Extension'), 'pg_cron is at work';
end $$;
