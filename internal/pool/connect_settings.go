package pool

import (
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sql"
)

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
