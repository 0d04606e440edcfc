-- Fails unless a member has the profile's settings, and the results of its work.
do $$ begin
    assert current_setting('logging_collector')::bool, 'the logging collector is off';
    assert (select sourcefile ~ 'postgresql.auto.conf$' from pg_settings where name = 'work_mem'), 'the setting by ALTER SYSTEM is gone';
    assert exists (select from pg_stat_statements), 'pg_stat_statements is empty';
    assert exists (select from profile.accounts where amount > 0), 'the load has not written to the tablespace';
    assert exists (select from profile.transfers), 'no prepared transaction was committed';
    assert exists (select from profile.totals), 'the job of pg_cron has not written';
end $$;
