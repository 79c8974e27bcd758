package migration

import (
	"slices"
	"strings"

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
		c.convertLimits(m, "databases", e)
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
		c.convertLimits(c.section("users", e.name), "users", e)
	}
}

// convertLimits converts the pool mode, the limits and the timeouts of an entry of the section databases or users.
func (c *pgbouncerConverter) convertLimits(m *yaml.Node, section string, e *entry) {
	for _, declared := range config.Declarations() {
		ours, inSection := strings.CutPrefix(declared.Key, section+".NAME.")
		for _, p := range declared.Parameters(config.PgBouncer) {
			s, ok := e.options[p.Name]
			switch {
			case !inSection, !ok, ours == "reserve_size" && !c.usesReserve():
				continue
			case !p.IsDuration() && s.value == "-1", p.IsDuration() && ours != "query_wait_timeout" && isZero(s.value):
				continue // These values select the general setting.
			}
			if t, ok := c.translate(p, s); ok {
				c.put(m, ours, t.Value, "")
			}
		}
	}
}
