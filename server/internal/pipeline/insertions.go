package pipeline

import "github.com/pgherd/pgherd/internal/wire"

// Insertion is a statement without rows that pgherd has added to the text of a client's Query.
type Insertion struct {
	After  int  // After is the number of the client's statements that precede it.
	Length int  // Length is its length in characters.
	done   bool // done is set once its command tag has arrived.
}

// CompleteInsertion handles a command tag if that belongs to an inserted statement, and reports whether it does.
func (r *Reply) CompleteInsertion() bool {
	for i := range r.Inserted {
		if next := &r.Inserted[i]; !next.done {
			next.done = next.After == r.Completed
			return next.done
		}
	}
	return false
}

// WithClientPosition returns a copy of an error whose position does not count the inserted statements, or nil if the
// error needs no change.
func (r *Reply) WithClientPosition(e *wire.Error) *wire.Error {
	if len(r.Inserted) == 0 || e.Position == 0 {
		return nil
	}
	copied := *e
	for _, each := range r.Inserted {
		if each.done {
			copied.Position -= each.Length
		}
	}
	return &copied
}
