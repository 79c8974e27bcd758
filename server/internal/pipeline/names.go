package pipeline

import "github.com/pgherd/pgherd/sqlparse"

// A batch's changes to statement names are recorded when the batch is encoded, and undone if the server
// skips it. A later batch that uses one of those names therefore waits until the earlier batches are
// answered. The unnamed statement usually needs no wait, because most batches replace it before they
// use it.

// maxConflictScan is the longest queue of pending replies that is searched for a conflict. With a
// longer queue, a conflict is assumed.
const maxConflictScan = 256

// earlierBatchHas reports whether affects is true for a pending reply of a batch before the one being
// encoded.
func (q *Queue) earlierBatchHas(affects func(*Reply) bool) bool {
	if len(q.pending)-q.head > maxConflictScan {
		return true
	}
	found := false
	for i := q.head; i < len(q.pending); i++ {
		if found && q.pending[i].Request.EndsWithReady() {
			return true
		}
		found = found || affects(&q.pending[i])
	}
	return false
}

// UnnamedUncertain reports whether the unnamed statement that the open batch inherits depends on the
// outcome of earlier batches. In this pipeline, the last Bind refers to B if the first batch succeeds. If its Execute
// fails, the server skips Parse B, and the unnamed statement remains A:
//
//	Parse A, Bind, Execute, Parse B, Sync
//	Bind, Execute, Sync
//
// The server can likewise skip a Parse with which pgherd restores the statement on another connection.
func (q *Queue) UnnamedUncertain() bool {
	if q.unnamedChanges == 0 {
		return false
	}
	inherits := false
	for i := len(q.pending) - 1; i >= q.head; i-- {
		e := &q.pending[i]
		inherits = inherits || e.Request.EndsWithReady()
		if e.UnnamedEffect != KeepsUnnamed {
			return inherits && (e.UnnamedEffect == ReparsesUnnamed || e.PreviousUnnamed != nil)
		}
	}
	return false
}

// NameConflicts reports whether an earlier batch changes the client's name for a statement, or the
// server-side name of its shared statement.
func (q *Queue) NameConflicts(name, server string) bool {
	return q.earlierBatchHas(func(e *Reply) bool {
		return e.ClientName == name || e.ServerName == name || (server != "" && e.ServerName == server)
	})
}

// SQLConflicts reports whether SQL PREPARE, EXECUTE or DEALLOCATE must wait for an earlier batch.
func (q *Queue) SQLConflicts(f *sqlparse.Facts) bool {
	return f != nil && (len(f.Executes) > 0 || f.Traits.Has(sqlparse.Prepares)) && q.nameChanges > 0 && q.earlierBatchHas((*Reply).changesNames)
}

// DescribePending reports whether a hidden Describe for the client's statement is outstanding.
func (q *Queue) DescribePending(client string) bool {
	for i := q.head; i < len(q.pending); i++ {
		if in := q.pending[i].DescribeCheck; in != nil && in.ClientName == client {
			return true
		}
	}
	return false
}

// adjustCounts updates the counters of special pending replies, which spare most messages a search of
// the queue.
func (q *Queue) adjustCounts(e *Reply, by int) {
	if e.changesNames() {
		q.nameChanges += by
	}
	if e.UnnamedEffect != KeepsUnnamed {
		q.unnamedChanges += by
	}
	if e.isCopyIn() {
		q.copyIns += by
	}
	if e.MidBatch {
		q.midBatchCount += by
	}
}
