package migration

import (
	"slices"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgherd/pgherd/internal/config"
)

// These are the settings that PgBouncer accepts in a line of [databases] and of [users].
const (
	databaseOptions = `host port dbname user password auth_user auth_query auth_dbname pool_mode pool_size min_pool_size reserve_pool_size
		reserve_pool max_db_connections max_db_client_connections query_wait_timeout server_lifetime load_balance_hosts connect_query
		client_encoding datestyle timezone application_name`
	userOptions = `pool_mode pool_size reserve_pool_size max_user_connections max_user_client_connections query_wait_timeout query_timeout
		transaction_timeout idle_transaction_timeout client_idle_timeout`
)

// convertDatabases writes an entry for every database, even one without settings: the entry opens the
// database, and keeps the settings of "*" from applying to it.
func (c *pgbouncerConverter) convertDatabases(clusterNames map[*group]string) {
	if c.database("*") == nil {
		c.set("only_listed_databases", true, "as in PgBouncer, clients can use no other database")
	}
	for _, e := range c.databases {
		switch e.name {
		case "pgbouncer":
			c.refuse("%s: the name pgbouncer is reserved for the console", e.location)
		case "pgpool":
			c.set("console.database", "pgbouncer", "pgpool is one of the databases")
		}
		m := c.section("databases", e.name)
		c.Origins["databases."+e.name] = e.location
		if name := clusterNames[e.group]; name != config.DefaultCluster {
			c.put(m, "cluster", name, "")
		}
		if name := e.options.get("dbname", e.name); name != e.name {
			c.put(m, "dbname", name, "")
		}
		c.convertConnection(m, e)
		c.convertDatabaseAuth(m, e)
		c.convertLimits(m, e)
	}
}

// database returns the line of [databases] with the given name, or nil.
func (c *pgbouncerConverter) database(name string) *entry {
	if i := slices.IndexFunc(c.databases, func(e *entry) bool { return e.name == name }); i >= 0 {
		return c.databases[i]
	}
	return nil
}

// convertConnection converts the settings with which the server connections of a database start.
func (c *pgbouncerConverter) convertConnection(m *yaml.Node, e *entry) {
	for _, name := range []string{"user", "password", "connect_query", "client_encoding", "datestyle", "timezone", "application_name"} {
		value := e.options.get(name, "")
		switch {
		case name == "password" && e.options.get("user", "") == "":
			continue // PgBouncer ignores a password without a user.
		case name == "connect_query" && e.role == standbyRole:
			value = strings.TrimSuffix("SET default_transaction_read_only = on; "+value, "; ")
		}
		if value != "" {
			c.put(m, name, value, "")
		}
	}
}

func (c *pgbouncerConverter) convertUsers() {
	for _, e := range c.users {
		if e.name == "*" {
			c.note("%s: the line for user * was not imported, because in PgBouncer it does not apply to other users", e.location)
			continue
		}
		c.Origins["users."+e.name] = e.location
		c.convertLimits(c.section("users", e.name), e)
	}
}

// convertLimits converts the pool mode, the limits and the timeouts of a database or a user.
func (c *pgbouncerConverter) convertLimits(m *yaml.Node, e *entry) {
	for _, p := range []struct {
		theirs, ours string
		kind         any
	}{
		{"pool_mode", "pool_mode", ""}, {"pool_size", "size", 0}, {"min_pool_size", "min_size", 0},
		{"reserve_pool", "reserve_size", 0}, {"reserve_pool_size", "reserve_size", 0},
		{"max_db_connections", "max_connections", 0}, {"max_db_client_connections", "max_client_connections", 0},
		{"max_user_connections", "max_connections", 0}, {"max_user_client_connections", "max_client_connections", 0},
		{"query_wait_timeout", "query_wait_timeout", time.Second}, {"server_lifetime", "server_lifetime", time.Second},
		{"query_timeout", "query_timeout", time.Second}, {"transaction_timeout", "transaction_timeout", time.Second},
		{"idle_transaction_timeout", "idle_transaction_timeout", time.Second}, {"client_idle_timeout", "client_idle_timeout", time.Second},
	} {
		s, ok := e.options[p.theirs]
		switch {
		case !ok, p.ours == "reserve_size" && !c.usesReserve():
			continue
		case p.kind == 0 && s.value == "-1", p.kind == time.Second && p.ours != "query_wait_timeout" && isZero(s.value):
			continue // These values select the general setting.
		case p.ours == "size":
			s = c.limitPoolSize(s)
		}
		if value, ok := convertValue(p.kind, s.value, time.Second); ok {
			c.put(m, p.ours, value, "")
		} else {
			c.refuse("%s: %q is not a valid value of %s", s.location, s.value, s.name)
		}
	}
}
