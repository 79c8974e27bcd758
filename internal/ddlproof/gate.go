package ddlproof

import (
	"errors"
	"slices"
	"time"
)

// ErrBeganLater is the cause for a read that is not of a safe kind, on a lease that began during the DDL.
var ErrBeganLater = errors.New("the read began while the DDL was running")

// Gate is the state of one lease of a connection to a standby. Only the session that has the lease may use it. The zero
// value, which stands for a lease on the primary, lets everything pass.
type Gate struct {
	lease    uint32
	database string
	after    *Proof // after precedes the first statement that may concern the lease.
	exempt   []*Proof
	exposed  bool
	queried  bool
	unsafe   bool
	refusal  error
}

// Open begins a lease. exposed says whether the standby may still replay a step of a statement up to after, and must
// have been determined later than after was.
func (g *Gate) Open(database string, after *Proof, exposed bool) {
	*g = Gate{lease: g.lease + 1, database: database, after: after, exposed: exposed}
}

// Close ends the lease.
func (g *Gate) Close() { *g = Gate{lease: g.lease} }

// Lease tells the leases of one connection apart.
func (g *Gate) Lease() uint32 { return g.lease }

// NoteQuery records that the backend has planned a query, and so may keep locks and plans.
func (g *Gate) NoteQuery() { g.queried = true }

// Queried reports whether NoteQuery was called.
func (g *Gate) Queried() bool { return g.queried }

// MarkUnsafe records that the backend has been sent something that is not of a safe kind.
func (g *Gate) MarkUnsafe() { g.unsafe = g.after != nil }

// MarkSafe records that all replies have been relayed, and that the backend has no snapshot.
func (g *Gate) MarkSafe() { g.unsafe = false }

// Unsafe reports whether concurrent DDL could change the backend's replies.
func (g *Gate) Unsafe() bool { return g.unsafe }

// Exempt records rule 3 for a statement.
func (g *Gate) Exempt(p *Proof) { g.exempt = append(g.exempt, p) }

// Refuse makes all further replies fail.
func (g *Gate) Refuse(cause error) { g.refusal = cause }

// Refusal returns the cause that was given to Refuse, or nil.
func (g *Gate) Refusal() error { return g.refusal }

// Overlaps reports whether such DDL may have run in the database during the lease. Without any, it takes no lock.
func (g *Gate) Overlaps() bool {
	if g.after == nil {
		return false
	}
	return g.exposed || (g.after.next.Load() != nil && len(g.statements()) > 0)
}

// Needs returns the statements for which a reply would need rule 1 or 2.
func (g *Gate) Needs() []*Proof {
	if !g.unsafe {
		return nil
	}
	return g.statements()
}

func (g *Gate) statements() (list []*Proof) {
	for p := g.after.next.Load(); p != nil; p = p.next.Load() {
		if g.concerns(p) {
			list = append(list, p)
		}
	}
	return list
}

// Check reports whether the replies that had arrived at the given time may be relayed. If they never may, it returns the
// cause.
func (g *Gate) Check(arrived time.Time) (passes bool, never error) {
	switch {
	case g.refusal != nil:
		return false, g.refusal
	case g.unsafe && g.exposed:
		return false, ErrBeganLater
	}
	passes = true
	for _, p := range g.Needs() {
		covered, never := p.covers(arrived)
		if never != nil {
			return false, never
		}
		passes = passes && covered
	}
	return passes, nil
}

// RequestProof asks for what Check lacks.
func (g *Gate) RequestProof() {
	for _, p := range g.Needs() {
		p.requestHeld()
	}
}

// Advance lets go of the statements that can no longer concern the lease, so that a long one stays cheap.
func (g *Gate) Advance() {
	if g.after == nil {
		return
	}
	for p := g.after.next.Load(); p != nil && !g.concerns(p); p = p.next.Load() {
		g.after = p
		g.exempt = slices.DeleteFunc(g.exempt, func(other *Proof) bool { return other == p })
	}
}

func (g *Gate) concerns(p *Proof) bool {
	return p.database == g.database && !p.isHarmless() && !slices.Contains(g.exempt, p)
}
