package pool

import (
	"cmp"
	"errors"
	"strconv"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sql"
)

// DefaultIsolation is the parameter that sets the isolation level when BEGIN specifies none. PostgreSQL
// does not report it, so pgherd queries it on each new connection.
const DefaultIsolation = "default_transaction_isolation"

// queryRoleDefaults reads the settings from ALTER ROLE and ALTER DATABASE, the default isolation level,
// the database's OID and the node's start time. Some shared hosting providers do not let users read the
// catalogs. In that case it falls back to simpler queries, and the role is treated as having no defaults.
func (h *handshake) queryRoleDefaults() error {
	defaults := map[string]string{}
	onRow := func(body []byte) {
		name, value := nameAndValue(body)
		switch name {
		case "is":
			h.result.params[DefaultIsolation] = value
		case "started":
			started, _ := strconv.ParseInt(value, 10, 64) // Zero stands for unknown.
			h.result.started = cluster.ServerStart(started)
		case "database":
			oid, _ := strconv.ParseUint(value, 10, 32) // Zero stands for unknown.
			h.result.databaseOID = uint32(oid)
		default:
			defaults[name] = value
		}
	}
	var err error
	for _, query := range []string{sql.RoleDefaults, sql.IsolationAndStart, sql.DefaultIsolation} {
		err = h.queryWithoutTimeout(query, onRow)
		if serverErr, ok := err.(*wire.Error); !ok || serverErr.Code != sqlstate.InsufficientPrivilege {
			break
		}
	}
	if err != nil {
		return err
	}
	_, triggers := defaults["triggers"]
	delete(defaults, "triggers")
	h.result.roleDefaults = NewSettings(defaults)
	if triggers || h.options.Query != "" {
		err = h.queryConnectSettings()
	}
	return cmp.Or(err, h.drainBuffered())
}

// queryWithoutTimeout runs one of pgherd's own queries regardless of the role's defaults. It disables
// statement_timeout, which can then cancel only the SET itself.
func (h *handshake) queryWithoutTimeout(query string, row func(body []byte)) error {
	return h.queryWithRetry("SET LOCAL statement_timeout = 0;"+query, row)
}

// queryWithRetry runs a query and retries it if statement_timeout cancels it. A query that reads
// statement_timeout must use this method directly. The query runs as READ COMMITTED, because a standby
// rejects SERIALIZABLE, which may be the role's default.
func (h *handshake) queryWithRetry(query string, row func(body []byte)) (err error) {
	for range 20 {
		var serverErr *wire.Error
		err = h.query(sql.ReadCommitted+query, row)
		if !errors.As(err, &serverErr) || serverErr.Code != sqlstate.QueryCanceled {
			break
		}
	}
	return err
}

// nameAndValue returns the first two values of a DataRow. A missing value is "".
func nameAndValue(body []byte) (name, value string) {
	var row [2]string
	copy(row[:], wire.ParseTextRow(body))
	return row[0], row[1]
}

// queryConnectSettings reads the parameters that connect_query and login event triggers (PostgreSQL 17)
// have set.
func (h *handshake) queryConnectSettings() error {
	values := map[string]string{}
	err := h.queryWithRetry(sql.LoginSettings(h.options.Query), func(body []byte) {
		name, value := nameAndValue(body)
		values[name] = value
	})
	if serverErr, ok := err.(*wire.Error); ok && serverErr.Code == sqlstate.InsufficientPrivilege { // The user may not read the catalogs.
		err = nil
	}
	if defaultRole, _ := h.result.roleDefaults.Lookup(Role); defaultRole == values[Role] {
		delete(values, Role)
	}
	h.result.connectSettings = NewSettings(values)
	return err
}
