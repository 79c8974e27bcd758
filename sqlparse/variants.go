package sqlparse

import (
	"sync/atomic"
	"time"
)

// sharedState is the state that all variants of a Facts value have in common.
type sharedState struct {
	refusedUntil    atomic.Pointer[time.Time] // See RefuseStandby.
	precedesCurrval atomic.Bool               // See PrecedesCurrval.
	normalized      string                    // See Normalized.
	id              string                    // See ID.
	ruleIDs         []string                  // See RuleIDs.

	read, write, primary, anywhere, stateless atomic.Pointer[Facts] // These cache the variants, so that each is created once.
}

// refusalLifetime is how long a refusal is remembered. Its cause may have been one node, or a definition that has changed since.
const refusalLifetime = 20 * time.Second

// RefuseStandby records, for all variants of f, that a standby rejected a statement of this shape with
// SQLSTATE 25006 (read_only_sql_transaction) or a similar error. The record expires, or is lost when the cache
// evicts the shape. If the query is not cached, other executions are not affected.
func (f *Facts) RefuseStandby() {
	if f.shared != nil {
		f.shared.refusedUntil.Store(new(time.Now().Add(refusalLifetime)))
	}
}

// StandbyRefused reports whether RefuseStandby was called in the last 20 seconds.
func (f *Facts) StandbyRefused() bool {
	if f.shared == nil {
		return false
	}
	until := f.shared.refusedUntil.Load()
	return until != nil && time.Until(*until) > 0
}

// SetPrecedesCurrval records whether applications follow a statement of this shape with a call of
// currval or lastval. It is remembered until the cache evicts the shape.
func (f *Facts) SetPrecedesCurrval(precedes bool) {
	if f.shared != nil {
		f.shared.precedesCurrval.Store(precedes)
	}
}

// PrecedesCurrval returns what SetPrecedesCurrval has recorded.
func (f *Facts) PrecedesCurrval() bool { return f.shared != nil && f.shared.precedesCurrval.Load() }

// AsRead returns the variant of f for a query with the trait CatalogDecides whose functions are known
// to only read.
func (f *Facts) AsRead() *Facts {
	if !f.Traits.Has(CatalogDecides) {
		return f
	}
	return f.variant(func(s *sharedState) *atomic.Pointer[Facts] { return &s.read }, f.Traits&^(Writes|CatalogDecides))
}

// AsWrite returns the variant of f for a query that is known to write.
func (f *Facts) AsWrite() *Facts {
	return f.variant(func(s *sharedState) *atomic.Pointer[Facts] { return &s.write }, f.Traits.join(Writes))
}

// ForStatelessSession returns the variant of f for a session that has no state on the primary.
func (f *Facts) ForStatelessSession() *Facts {
	if !f.Traits.Has(SessionOnly) {
		return f
	}
	return f.variant(func(s *sharedState) *atomic.Pointer[Facts] { return &s.stateless }, f.Traits&^sessionOnAnyNode)
}

// OnPrimary returns the variant of f for a query that must run on the primary even though it may not
// write. A query that writes keeps the trait Writes.
func (f *Facts) OnPrimary() *Facts {
	return f.variant(func(s *sharedState) *atomic.Pointer[Facts] { return &s.primary }, f.Traits.join(PrimaryOnly))
}

// OnAnyNode returns the variant of f for a session that accepts node-local results from a standby.
func (f *Facts) OnAnyNode() *Facts {
	if !f.Traits.Has(NodeLocal) {
		return f
	}
	return f.variant(func(s *sharedState) *atomic.Pointer[Facts] { return &s.anywhere }, f.Traits&^(PrimaryOnly|NodeLocal))
}

// variant returns f with the given traits, from slot if possible. Variants of variants are not cached.
func (f *Facts) variant(slot func(*sharedState) *atomic.Pointer[Facts], traits Traits) *Facts {
	if f.Traits == traits {
		return f
	}
	if f.shared == nil {
		return f.with(traits)
	}
	p := slot(f.shared)
	if v := p.Load(); v != nil && v.Traits == traits {
		return v
	}
	v := f.with(traits)
	p.CompareAndSwap(nil, v)
	return v
}

func (f *Facts) with(traits Traits) *Facts {
	v := *f
	v.Traits = traits
	return &v
}
