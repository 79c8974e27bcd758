package server

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/server/catalog"
)

// This file has the rigs that tests of several subjects start from.

// singleNodeRig returns a rig with one node, trust authentication and the table t.
func singleNodeRig(t *testing.T, options ...rigOption) *rig {
	r := newRig(t, trust, withAll(options))
	r.cluster.Exec(0, "create table t (a text)")
	return r
}

// standbyRig returns a rig whose standbys have replayed a small test schema. By default it has one.
func standbyRig(t *testing.T, options ...rigOption) *rig {
	r := newRig(t, withStandbys(1), trust, withAll(options))
	r.cluster.Exec(0, "create table t (a text)")
	r.cluster.Exec(0, "create view place as select pg_is_in_recovery() as standby")
	r.cluster.Exec(0, "create function fool() returns int stable language sql as $$ insert into t values ('fool'); select 1 $$")
	r.cluster.Exec(0, "alter function fool() volatile")
	r.cluster.Exec(0, "create view writing as select fool() as f")
	r.awaitCaughtUp()
	return r
}

// schemaRig returns a rig that has created the schema and read its catalog.
func schemaRig(t *testing.T, schema string, options ...rigOption) *rig {
	r := newRig(t, trust, withAll(options))
	r.cluster.Exec(0, schema)
	r.awaitCaughtUp()
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology, Unlogged: true}
	})
	r.awaitFirstCatalog()
	return r
}

const tenantSchema = `
	create function tenant() returns text language sql immutable as $$ select current_setting('app.tenant') $$;
	create function cached_tenant() returns text language plpgsql as 'begin return tenant(); end';
	create function enter(name text, value text) returns text language sql as $$ select set_config('app.' || name, value, true) $$;
	create table t (id int primary key)`

// catalogRig returns a rig with one standby and with catalog reading enabled.
func catalogRig(t *testing.T) *rig {
	r := newRig(t, withStandbys(1))
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology, Unlogged: true}
	})
	return r
}

// profileRig returns a rig with trust authentication and one profile for all sessions.
func profileRig(t *testing.T, p Profile, options ...rigOption) *rig {
	t.Helper()
	return newRig(t, trust, func(c *rigConfig) { c.setProfile(p) }, withAll(options))
}

func reusingRig(t *testing.T) *rig {
	return newRig(t, func(s *rigConfig) {
		s.Auth, s.pools.Size, s.Pool.ReuseUnnamedStatements, s.Pool.ReuseSimpleQueries = config.AuthTrust, 1, time.Hour, time.Hour
	})
}

// keyLookupRig returns a rig with one server connection, and a client whose lookups in the table "one"
// already run as a prepared statement.
func keyLookupRig(t *testing.T) (*rig, *rawClient) {
	r := newRig(t, func(s *rigConfig) {
		s.Auth, s.pools.Size, s.Pool.ReuseKeyLookups = config.AuthTrust, 1, time.Hour
	})
	r.cluster.Exec(0, "create table one (id int primary key, a int, name text unique, token uuid unique)")
	r.cluster.Exec(0, "insert into one values (1, 1, 'it''s')")
	r.cluster.Exec(0, "create table history (id int, note text)")
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	c := r.raw()
	c.awaitTemplate("select * from one where id = #")
	return r, c
}

const ordersSchema = `
	create table orders (id int, customer int, paid bool default false) with (fillfactor = 50, autovacuum_enabled = off);
	insert into orders select id, id % 20 from generate_series(1, 200) id;
	create index by_id on orders (id);
	create table months (n int) partition by list (n);
	create table january partition of months for values in (1);
	create table february partition of months for values in (2);
	insert into months values (1), (2);
	create table place as select 1 as one;
	create function count_orders() returns bigint language plpgsql stable
		as 'begin return (select count(*) from orders); end';
	create function twice(n int) returns int language sql stable as 'select 2 * n'`

// whereRead returns the role of the node that answers it. More columns may follow.
const whereRead = "select coalesce(current_setting('test.node', true), 'primary')"

func ordersRig(t *testing.T) *rig {
	r := schemaRig(t, ordersSchema, withStandbys(1), withPoolSize(4))
	r.cluster.Set(1, "test.node", "standby")
	r.reconfigure(waitForStandby)
	return r
}
