package pool

import (
	"cmp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/ddlproof"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/wire"
)

// connState is the state of a Conn in its pool. The pool's mutex guards it.
type connState int

const (
	stateIdle   connState = iota // The connection is in the pool's idle list.
	stateLeased                  // A session, or the pool itself, is using the connection.
	stateHeld                    // The connection was released while a cancel request for it is in progress.
	stateClosed                  // The connection is closed or about to be closed.
)

// Conn is one server connection. While it is leased, its fields belong to the session that holds it.
// Socket, PID and Key never change.
type Conn struct {
	Socket *reactor.Conn
	ID     uint64 // ID is unique among the connections that this process has opened.
	Key    Key
	PID    uint32

	Settings Settings // Settings has the parameters that have been SET on the connection.
	// Base has the parameters reported at login (ParameterStatus), except in_hot_standby. It also
	// carries the settings that RoleDefaults and ConnectSettings return.
	Base       Settings
	Reported   Settings   // Reported has the latest ParameterStatus values.
	Statements Statements // Statements has the statements prepared on the connection.
	Sequences  SequenceValues
	Plans      Plans
	Residue    Residue
	// LastStatement is the normalized statement that the current session has run last, or "".
	LastStatement string
	// Gate decides which replies of the current lease are safe from concurrent DDL.
	Gate ddlproof.Gate
	// EarlySnapshot is set while only a statement of pgherd's has taken the snapshot of the session's transaction.
	EarlySnapshot bool
	// LastSession is the ID of the session that has leased the connection last.
	LastSession uint64

	ledger      ledger
	canceling   atomic.Bool // canceling is set while pendingCancels is not 0.
	permit      permit      // permit counts toward the host's concurrency limit while a session holds the connection.
	pool        *Pool
	cancelKey   []byte              // cancelKey is the secret key for cancel requests.
	idleHandler func(*reactor.Task) // idleHandler is handleIdleEvent, bound once to avoid allocations.
	connectedAt time.Time
	databaseOID uint32
	started     cluster.ServerStart // started identifies the run of the node.
	localHost   string              // localHost is pgherd's address, or "" for a Unix-domain socket.
	localPort   int
	expiresAt   uint32 // expiresAt is the tick at which server_lifetime ends; 0 means never.

	state          connState // state and the fields below are guarded by pool.mu.
	generation     int       // generation is older than the pool's if the connection must not be reused.
	releasedAt     uint32    // releasedAt is the tick of the last release.
	keptUntil      uint32    // keptUntil is the tick until which KeepOldest exempts the connection from its timeouts.
	pendingCancels int       // pendingCancels is 1 if a cancel request is in progress, 2 if another will follow.
	leaseCount     uint64    // leaseCount is the number of times the connection was leased.
	share          share
	pinHolder      PinHolder // pinHolder is set while the connection is pinned.
	pinnedIndex    int       // pinnedIndex is the index in pool.pinned while the connection is pinned.
}

// Node returns the node that c is connected to.
func (c *Conn) Node() cluster.NodeID { return c.Key.Node }

// Pool returns the pool that c belongs to.
func (c *Conn) Pool() *Pool { return c.pool }

// Reused reports whether c was leased before its current holder acquired it.
func (c *Conn) Reused() bool { return c.leaseCount > 2 } // The first lease adds c to the pool.

// expired reports whether c has reached its server_lifetime.
func (c *Conn) expired(now uint32) bool { return c.expiresAt != 0 && now >= c.expiresAt }

// newConn creates the Conn for a connection of pool p that has logged in successfully.
func newConn(p *Pool, id uint64, conn *reactor.Conn, in *loginResult) *Conn {
	c := &Conn{Socket: conn, ID: id, Key: p.key, PID: in.pid, pool: p, cancelKey: in.cancelKey, connectedAt: time.Now(), started: in.started}
	c.databaseOID = in.databaseOID
	conn.SetHoldGroup(p.holdGroup)
	conn.SetTap(&reactor.Tap{Read: c.ledger.read, Written: c.ledger.written})
	c.localHost, c.localPort = report.HostPort(conn.LocalAddr())
	c.Reported = NewSettings(in.params).Reported()
	c.Base = in.baseSettings()
	c.Settings = in.connectSettings
	c.idleHandler = c.handleIdleEvent
	c.RecordIsolation(in.params[DefaultIsolation], c.connectedAt)
	return c
}

// Reported returns the settings that belong to a session's ParameterStatus messages. It omits
// in_hot_standby, which describes the node, and DefaultIsolation, which PostgreSQL does not report.
func (s Settings) Reported() Settings { return s.Without("in_hot_standby").Without(DefaultIsolation) }

// errParameters terminates a connection whose ParameterStatus messages are malformed or excessive.
var errParameters = wire.Violation("malformed ParameterStatus, or more than %d parameters or %d bytes of them", maxParameters, maxParameterBytes)

// RecordParameter records the body of a ParameterStatus message, which may arrive at any time.
func (c *Conn) RecordParameter(body []byte) error {
	name, value, ok := wire.ParseParameterStatus(body)
	if !ok {
		return errParameters
	}
	if name == "in_hot_standby" {
		return nil
	}
	c.Reported = c.Reported.With(name, value)
	if len(c.Reported.h.Value()) > maxParameterBytes || len(c.Reported.List()) > maxParameters {
		return errParameters
	}
	return nil
}

// These prefixes mark the entries of Conn.Base that RoleDefaults and ConnectSettings return.
const (
	roleDefaultPrefix    = "given:"
	connectSettingPrefix = "made:"
)

// baseSettings returns the Conn.Base for this login.
func (r *loginResult) baseSettings() Settings {
	return NewSettings(r.params).Reported().addPrefixed(roleDefaultPrefix, r.roleDefaults).addPrefixed(connectSettingPrefix, r.connectSettings)
}

// RoleDefaults returns the parameters that ALTER ROLE ... SET and ALTER DATABASE ... SET applied at
// login. s must be a Conn.Base. The entry with the empty name holds the role's OID.
func (s Settings) RoleDefaults() Settings { return s.withPrefix(roleDefaultPrefix) }

// ConnectSettings returns the parameters that connect_query and login event triggers have set. s must
// be a Conn.Base.
func (s Settings) ConnectSettings() Settings { return s.withPrefix(connectSettingPrefix) }

// withPrefix returns the settings whose names start with prefix, with the prefix removed.
func (s Settings) withPrefix(prefix string) Settings {
	var matching []Setting
	for _, e := range s.List() {
		if name, ok := strings.CutPrefix(e.Name, prefix); ok {
			matching = append(matching, Setting{Name: name, Value: e.Value})
		}
	}
	return intern(matching)
}

// addPrefixed returns s plus the settings of others, with prefix added to their names.
func (s Settings) addPrefixed(prefix string, others Settings) Settings {
	for _, e := range others.List() {
		s = s.With(prefix+e.Name, e.Value)
	}
	return s
}

// handleIdleEvent handles a socket event on an idle connection, and discards the connection if there is
// data or an error. A backend that sends an unsolicited message is about to exit, and the message would
// desynchronize the next session.
func (c *Conn) handleIdleEvent(*reactor.Task) {
	if !c.pool.leaseIfIdle(c) {
		return
	}
	var b [128]byte // The SQLSTATE is near the start of an error.
	if n, err := c.Socket.TryRead(b[:]); n > 0 || err != nil {
		c.pool.terminations.noteIdle(c, b[:n])
		c.pool.Discard(c)
		return
	}
	c.pool.Release(c)
}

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

// Plans tracks the settings for which a connection's cached plans are valid. It concerns only plans
// that may contain the result of a user-defined IMMUTABLE function. The zero value represents a
// connection that has no such plans.
type Plans struct {
	settings Settings
	cached   bool // cached is set if there may be such plans.
	unknown  bool // unknown is set if the plans may have been made under other settings than those recorded.
	changing bool // changing is set if the transaction has changed settings, which its end may revert.
}

// ValidFor reports whether a session with the given settings may use the cached plans.
func (p *Plans) ValidFor(s Settings) bool { return !p.cached || (!p.unknown && p.settings == s) }

// Empty reports whether the connection has no plans that depend on settings.
func (p *Plans) Empty() bool { return !p.cached }

// Changing reports whether the current transaction has changed settings.
func (p *Plans) Changing() bool { return p.changing }

// RecordDiscard records a DISCARD PLANS.
func (p *Plans) RecordDiscard() { p.cached, p.unknown = false, false }

// RecordCached records a statement that may cache plans under the given settings.
func (p *Plans) RecordCached(s Settings) {
	p.unknown = !p.ValidFor(s)
	p.cached, p.settings = true, s
}

// Invalidate records that the cached plans may be valid for no session.
func (p *Plans) Invalidate() { p.cached, p.unknown = true, true }

// SettingsChanged records a statement that may have changed a setting.
func (p *Plans) SettingsChanged() { p.changing, p.unknown = true, p.cached }

// SettingsReverted records the end or failure of a transaction or savepoint. final is true when
// no transaction is open and no statement is in progress.
func (p *Plans) SettingsReverted(final bool) {
	if p.changing {
		p.changing, p.unknown = !final, p.cached
	}
}
