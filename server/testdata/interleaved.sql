-- The schema of TestRandomInterleavings.
create extension pg_trgm;
create table prices (id int, price int) with (autovacuum_enabled = off);
create table counter (n int);
create table notes (n int, author text);
insert into prices values (1, 100), (2, 200), (3, 300);
insert into counter values (0);
insert into notes values (0, '');

create function setting(name text) returns text language sql stable
	as $$ select coalesce(current_setting('app.' || name, true), '') $$;
create function enter(tenant text) returns text language sql
	as $$ select set_config('app.tenant', tenant, false) $$;
create function enter_row(anyelement) returns text language sql
	as $$ select set_config('app.tenant', $1::text, false) $$;
create function forget(name text) returns void language plpgsql
	as $$ begin execute format('reset app.%I', name); end $$;

create table events (id int generated always as identity (cache 20));
create procedure in_steps(statement text) language plpgsql
	as $$ begin execute statement; commit; end $$;

create table orders (customer int);
insert into orders select id % 20 from generate_series(1, 200) id;
create function folded(t text) returns text language sql immutable as 'select lower(t)';

-- PL/pgSQL keeps the result of tenant in its plan.
create function tenant() returns text language sql immutable as $$ select setting('tenant') $$;
create function planned_tenant() returns text language plpgsql as 'begin return tenant(); end';

do $$ begin create role tenant superuser; exception when duplicate_object then end $$;
