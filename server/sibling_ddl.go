package server

import (
	"bytes"
	"time"

	"github.com/pgherd/pgherd/sqlparse"
)

// A client learns that its DDL has ended only after the siblings have.

// announceTimeout is how long the client of a fleet without a leader waits for that.
const announceTimeout = 30 * time.Second

// DDL describes transactions with DDL that have ended.
type DDL struct {
	Database string `json:"Database"` // Database is the name on the nodes.
	// Defined is nil if the catalog snapshot remains valid, as after ALTER ROLE.
	Defined *sqlparse.Redefinition `json:"Defined,omitempty"`
}

// with returns d, which may be nil, extended by another transaction of the same session.
func (d *DDL) with(defined *sqlparse.Redefinition) *DDL {
	switch {
	case d == nil || d.Defined == nil:
		return &DDL{Defined: defined}
	case defined != nil:
		d.Defined.Merge(*defined)
	}
	return d
}

// isDDLTag reports whether a command tag belongs to DDL. It tells DDL apart from other writes in a query with several
// statements, which must not wait for the siblings.
func isDDLTag(tag []byte) bool {
	switch verb, _, _ := bytes.Cut(tag, []byte(" ")); string(verb) {
	case "CREATE", "ALTER", "DROP", "GRANT", "REVOKE", "REASSIGN", "IMPORT":
		return true
	}
	return false
}

// announceDDL tells the siblings of the DDL whose replies are about to be sent to the client.
func (ex *exchange) announceDDL() {
	if d := ex.unannounced; d != nil {
		ex.unannounced, d.Database = nil, ex.session.nodeDatabase()
		ex.session.askSiblings(ex.task, SiblingRequest{DDL: d})
	}
}

// noteDDL discards what is remembered of statements and accounts. now is the Server's uptime.
func (c *pgCluster) noteDDL(now time.Duration) {
	c.lastDDL.Store(int64(now))
	c.pools.InvalidateAccounts() // The DDL may have been ALTER ROLE.
}

func (s *Server) applyDDL(d DDL) {
	s.cluster.noteDDL(time.Since(s.started))
	if d.Defined != nil {
		s.cluster.writes.Record(time.Now()) // The next poll shows whether a database was renamed.
		s.cluster.catalogs.Invalidate(d.Database, *d.Defined)
	}
}

// AssumeDDL is called if this process may have missed the DDL of a sibling. It does not block.
func (s *Server) AssumeDDL() {
	s.cluster.noteDDL(time.Since(s.started))
	s.cluster.catalogs.InvalidateAll()
	s.cluster.concurrent.Doubt(time.Now())
}
