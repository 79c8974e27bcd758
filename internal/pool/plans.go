package pool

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
func (p *Plans) ValidFor(s Settings) bool { return !p.cached || !p.unknown && p.settings == s }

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
