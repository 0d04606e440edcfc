-- What the profile adds to the database postgres.
create extension pg_stat_statements;
create extension pg_cron;
create tablespace profile location :'location';
create schema profile;

create table profile.accounts (id int primary key, amount bigint) tablespace profile;
insert into profile.accounts select n, 0 from generate_series(1, 10000) n;
create table profile.transfers (at timestamptz);
create unlogged table profile.sessions (at timestamptz);
create table profile.totals (at timestamptz, amount numeric);

select cron.schedule('totals', '* * * * *', 'insert into profile.totals select now(), sum(amount) from profile.accounts');
