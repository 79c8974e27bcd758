package state

// LocalSetting is a statement that only sets parameters for its transaction. A transaction block that moves to
// another server connection runs it again there.
type LocalSetting struct {
	SQL string
	// Types is the end of the Parse message, and Values that of the Bind message. Both are "" for a simple Query.
	Types, Values string
}

// maxLocalSettings limits how many such statements a block that can move may have.
const maxLocalSettings = 32

// AddLocalSetting records such a statement.
func (e *Effects) AddLocalSetting(l LocalSetting) { e.locals = append(e.locals, l) }

// KeepLocalSettings records those of an answered batch if its block can still move. reads says whether the batch
// had other statements too.
func (s *Session) KeepLocalSettings(e *Effects, reads bool) {
	b := &s.Tx.block
	b.hasRead = b.movable && (b.hasRead || reads)
	if !b.movable || len(e.locals) == 0 {
		return
	}
	s.OnServer.queryNames().locals, b.hasLocals = append(s.LocalSettings(), e.locals...), true
}

// LocalSettings returns those of the open transaction block, in order.
func (s *Session) LocalSettings() []LocalSetting {
	if !s.Tx.block.hasLocals || s.OnServer.toQuery == nil {
		return nil
	}
	return s.OnServer.toQuery.locals
}

// MayKeepLocalSetting reports whether the block has room for another one.
func (s *Session) MayKeepLocalSetting() bool { return len(s.LocalSettings()) < maxLocalSettings }

// HasOnlySet reports whether a movable block has run such statements and nothing else, so that it has seen no data
// and holds no lock.
func (t *Transaction) HasOnlySet() bool {
	return t.block.movable && t.block.hasLocals && !t.block.hasRead
}

// HasRead reports whether a movable block has run any other statement.
func (t *Transaction) HasRead() bool { return t.block.hasRead }
