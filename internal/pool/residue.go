package pool

import (
	"math"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sql"
)

// Residue says whether a backend may have session state that Conn.Settings does not describe, and whose it is.
// The zero value stands for a backend that is known to have none.
type Residue struct {
	settingsUnread bool

	code     Owner // code has run statements that are not proven harmless.
	harmless Owner // harmless has run statements that judgedBy proves harmless.
	// judgedBy is the version of the catalog snapshot that proved the earliest statement since the last
	// reset harmless, or 0 if no statement needed one.
	judgedBy uint64
	// confirmed is set if a check after the last of those statements has agreed with that snapshot.
	confirmed bool
}

// Owner identifies a session, and counts how often it may have changed its state on any connection. The zero
// value stands for no session.
type Owner struct {
	Session uint64
	Changes uint32
}

// severalOwners equals no session.
var severalOwners = Owner{Session: math.MaxUint64}

func (o *Owner) add(by Owner) {
	if o.Session == 0 || o.Session == by.Session {
		*o = by
	} else {
		*o = severalOwners
	}
}

// RecordCode records a statement that may have run code that is not proven harmless.
func (r *Residue) RecordCode(by Owner) {
	r.code.add(by)
	r.settingsUnread = true
	r.RecordChange(by)
}

// RecordHarmless records a statement that a version of the catalog snapshot proves harmless.
func (r *Residue) RecordHarmless(by Owner, version uint64) {
	r.confirmed = false
	r.harmless.add(by)
	if r.judgedBy == 0 {
		r.judgedBy = version
	}
}

// RecordChange records that a session has made its latest change of state in this backend.
func (r *Residue) RecordChange(by Owner) {
	for _, o := range [...]*Owner{&r.code, &r.harmless} {
		if o.Session == by.Session {
			*o = by
		}
	}
}

// Possible reports whether RecordCode was called.
func (r *Residue) Possible() bool { return r.code.Session != 0 }

// SettingsUnread reports whether RecordCode was called after the last RecordSettingsRead.
func (r *Residue) SettingsUnread() bool { return r.settingsUnread }

// RecordSettingsRead records that the session's settings are being read back from the backend.
func (r *Residue) RecordSettingsRead() { r.settingsUnread = false }

// ReliesOnCatalog reports whether RecordHarmless was called.
func (r *Residue) ReliesOnCatalog() bool { return r.judgedBy != 0 }

// Confirm records that a check in this backend has just agreed with a version of the catalog snapshot.
func (r *Residue) Confirm(version uint64) { r.confirmed = r.judgedBy == version }

// CheckSparesReset reports whether only the checks of the catalog keep the backend from being reset for a session.
func (r *Residue) CheckSparesReset(next Owner) bool {
	return r.harmless != next && (!r.Possible() || r.code == next)
}

// NeedsReset reports whether the backend must be reset before it serves a session. A session may find what it
// has left itself, unless it has since changed its state elsewhere. version is that of the current catalog snapshot,
// and checked says whether the snapshot is known to describe the node.
func (r *Residue) NeedsReset(next Owner, version uint64, checked bool) bool {
	switch {
	case r.Possible() && r.code != next:
		return true
	case r.judgedBy == 0:
		return false
	case r.judgedBy != version:
		return true
	}
	return !checked && !r.confirmed && r.harmless != next
}

// maxOwnerSearch limits how many idle connections are searched for a session's own.
const maxOwnerSearch = 64

// acquireOwnLocked leases the idle connection in which only this session has run code, if that saves a reset of the
// one that is next in turn. Otherwise it returns nil.
func (p *Pool) acquireOwnLocked(loop int, session uint64) *Conn {
	list := p.idle[loop]
	if len(list) == 0 || !list[len(list)-1].Residue.Possible() || session == 0 {
		return nil
	}
	for _, c := range slices.Backward(list[max(0, len(list)-maxOwnerSearch):]) {
		if c.Residue.code.Session == session && !p.needsCheckLocked(c) {
			p.leaseIdleLocked(c)
			return c
		}
	}
	return nil
}

// RecordReset records that the backend runs sql.ResetSession.
func (c *Conn) RecordReset() { c.Settings, c.Residue = Settings{}, Residue{} }

// reset runs sql.ResetSession and waits for the result.
func (c *Conn) reset(t *reactor.Task, deadline time.Time) error {
	reply, _, err := c.roundTrip(t, wire.AppendQuery(nil, sql.ResetSession), maxParameterBytes, deadline)
	if err != nil {
		return err
	}
	if at := slices.IndexFunc(reply, func(m Message) bool { return m.Type == wire.ErrorResponse }); at >= 0 {
		return wire.ParseError(reply[at].Body)
	}
	c.RecordReset()
	return nil
}

// AcceptsAgain reports whether a connection with settings s can be expected to accept steps after a
// reset, because they cannot fail or only restore what it had.
func (s Settings) AcceptsAgain(steps []Step) bool {
	had := s.List()
	return s.CannotFail(slices.DeleteFunc(slices.Clone(steps), func(t Step) bool {
		return slices.Contains(had, t.Setting)
	}))
}
