package admin

import (
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// explainRoute lists EXPLAIN ROUTE in HELP. In the console the command always fails, because console
// statements are not routed.
func explainRoute() command {
	return command{words: []string{"EXPLAIN", "ROUTE"}, usage: "statement", privilege: privilegeNone,
		help: "show which node a statement would be sent to, and why; available in every database except the console",
		parse: func(a *args) (runFunc, error) {
			a.rest()
			return nil, wire.NewError(sqlstate.FeatureNotSupported, "cannot explain a route in the console: its statements are not sent to a node").
				WithHint("run EXPLAIN ROUTE in a session on any other database")
		}}
}
