package state

// LocalSetting is a statement that only sets parameters for its transaction. A transaction block that moves to
// another server connection runs it again there.
type LocalSetting struct {
	SQL string
	// Types is the end of the Parse message, and Values that of the Bind message. Both are "" for a simple Query.
	Types, Values string
}

// maxLocalSettings limits the LocalSettings of a block that can move.
const maxLocalSettings = 32

// AddLocalSetting records a LocalSetting of the open batch.
func (e *Effects) AddLocalSetting(l LocalSetting) { e.locals = append(e.locals, l) }

// KeepLocalSettings adds the LocalSettings of an answered batch to its block, if that can still move. reads says whether
// the batch had other statements too.
func (s *Session) KeepLocalSettings(e *Effects, reads bool) {
	b := &s.Tx.block
	b.hasRead = b.movable && (b.hasRead || reads)
	if !b.movable || len(e.locals) == 0 {
		return
	}
	locals := append(s.LocalSettings(), e.locals...)
	s.OnServer.queryNames().locals = locals
	b.hasLocals = true
}

// LocalSettings returns the statements to run again if the open transaction block moves, in order.
func (s *Session) LocalSettings() []LocalSetting {
	if !s.Tx.block.hasLocals || s.OnServer.toQuery == nil {
		return nil
	}
	return s.OnServer.toQuery.locals
}

// MayKeepLocalSetting reports whether the block has room for another LocalSetting.
func (s *Session) MayKeepLocalSetting() bool { return len(s.LocalSettings()) < maxLocalSettings }

// HasOnlySet reports whether a movable block has run LocalSettings and nothing else, so that it has seen no data
// and holds no lock.
func (t *Transaction) HasOnlySet() bool {
	return t.block.movable && t.block.hasLocals && !t.block.hasRead
}

// HasRead reports whether a movable block has run a statement that is not a LocalSetting.
func (t *Transaction) HasRead() bool { return t.block.hasRead }
