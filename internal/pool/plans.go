package pool

// Plans says for which settings the plans that a connection has cached are valid. It concerns
// only plans that may contain the result of a user-defined IMMUTABLE function. The zero value
// stands for a connection that has no such plans.
type Plans struct {
	settings Settings
	made     bool // there may be such plans
	unknown  bool // they may have been made under other settings than those recorded
	changing bool // the transaction has changed settings, and its end may change them again
}

// ValidFor reports whether a session with the given settings may use the cached plans.
func (p *Plans) ValidFor(s Settings) bool { return !p.made || !p.unknown && p.settings == s }

// Empty reports whether there are no such plans.
func (p *Plans) Empty() bool { return !p.made }

// Changing reports whether the current transaction has changed settings.
func (p *Plans) Changing() bool { return p.changing }

// Discarded records a DISCARD PLANS.
func (p *Plans) Discarded() { p.made, p.unknown = false, false }

// Made records a statement that may cache plans under the given settings.
func (p *Plans) Made(s Settings) {
	p.unknown = !p.ValidFor(s)
	p.made, p.settings = true, s
}

// Invalidate records that the cached plans may be valid for no session.
func (p *Plans) Invalidate() { p.made, p.unknown = true, true }

// SettingsChanged records a statement that may have changed a setting.
func (p *Plans) SettingsChanged() { p.changing, p.unknown = true, p.made }

// SettingsReverted records the end or failure of a transaction or savepoint. final is true when
// no transaction is open and no statement is in progress.
func (p *Plans) SettingsReverted(final bool) {
	if p.changing {
		p.changing, p.unknown = !final, p.made
	}
}
