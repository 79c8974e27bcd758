package catalog

// The DDL of a prepared transaction takes effect at COMMIT PREPARED, which any session may send. That command therefore
// counts as DDL, unless this process has seen the transaction being prepared without any.

// maxPrepared limits Entry.withoutDDL, in which transactions remain if they end elsewhere.
const maxPrepared = 10_000

// NotePrepared records a PREPARE TRANSACTION.
func (e *Entry) NotePrepared(id string, hasDDL bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.withoutDDL == nil || len(e.withoutDDL) >= maxPrepared {
		e.withoutDDL = map[string]bool{}
	}
	e.withoutDDL[id] = !hasDDL
}

// EndPrepared forgets a prepared transaction, and reports whether it may have DDL.
func (e *Entry) EndPrepared(id string) (mayHaveDDL bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	defer delete(e.withoutDDL, id)
	return !e.withoutDDL[id]
}
