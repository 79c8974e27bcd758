package pool

import (
	"cmp"
	"time"
)

// DatabaseOID returns the OID of the database that c is connected to, or 0 if it is not known. On a standby,
// the database can be renamed while c stays connected to it.
func (c *Conn) DatabaseOID() uint32 { return c.databaseOID }

// OpenedBefore reports whether c was opened before a time.
func (c *Conn) OpenedBefore(t time.Time) bool { return c.connectedAt.Before(t) }

// Reconnect closes each connection of the pool as soon as it is idle.
func (p *Pool) Reconnect() { p.invalidate() }

// ReconnectOnNodes is like Reconnect for a database as the nodes name it, whichever names the clients use.
func (p *Pools) ReconnectOnNodes(database string) {
	for _, pool := range p.all() {
		if cmp.Or(p.config().limitsOf(pool.key).Login.Database, pool.key.Database) == database {
			pool.invalidate()
		}
	}
}
