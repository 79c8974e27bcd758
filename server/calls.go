package server

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"time"
	"unsafe"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/histogram"
	"github.com/pgherd/pgherd/internal/report"
)

// statement is a normalised text, as a user of a database has it carried out. The text is known
// by where it is, which is quicker to look up: when the parser has forgotten it meanwhile, it
// counts anew, and the two are put together when somebody looks.
type statement struct {
	usage *usage // whose
	text  *byte
}

// call is what was counted for a statement.
type call struct {
	text                        string
	errors, rows, sent, standby uint64
	longest, queued             time.Duration
	times                       histogram.Histogram
}

// calls is the statements of one loop; only that loop touches it.
type calls map[statement]*call

// maxStatements is how many a loop remembers.
const maxStatements = 1000

// of is where a statement counts. When there is no room the tenth that is used least is
// forgotten.
func (c calls) of(whose *usage, text string) *call {
	which := statement{usage: whose}
	if text != "" {
		which.text = unsafe.StringData(text)
	}
	known := c[which]
	if known != nil {
		return known
	}
	if len(c) >= maxStatements {
		c.forget(maxStatements / 10)
	}
	known = &call{text: text}
	c[which] = known
	return known
}

func (c calls) forget(n int) {
	all := slices.SortedFunc(maps.Keys(c), func(a, b statement) int { return cmp.Compare(c[a].times.Count, c[b].times.Count) })
	for _, which := range all[:n] {
		delete(c, which)
	}
}

// meter is how far the answer under way has come, statement by statement.
type meter struct {
	answered time.Duration // when the last one was; 0 before the first of a request
	queued   time.Duration // of what the request has waited, what belongs to those before
	rows     uint64        // of the statement under way
	sent     uint64        // bytes that the client has got in this turn
	counted  uint64        // of these and of those that wait, what belongs to those before
}

// called counts what e has asked for, whose answer has ended. What came between two answers
// of a pipeline is the second one's.
func (u decoder) called(e *expected, failed bool) {
	s, m := u.session, &u.current.meter
	if e.facts == nil {
		return
	}
	now, sent := s.now(), m.sent+uint64(u.output.waiting())
	took, queued := now-max(s.clock.asked, m.answered), u.queued-m.queued
	c := s.worker.calls.of(s.crowd.usage, e.facts.Normal())
	c.times.Observe(took)
	c.longest = max(c.longest, took)
	c.queued += queued
	c.rows += m.rows
	c.sent += sent - min(m.counted, sent)
	if s.chosen.role != cluster.Primary {
		c.standby++
	}
	if failed {
		c.errors++
	}
	u.noteSlow(e, took, queued)
	m.answered, m.queued, m.counted, m.rows = now, u.queued, sent, 0
}

// next begins with another request.
func (m *meter) next() { m.answered, m.queued = 0, 0 }

// rowsOf reads the number at the end of a command tag; 0 if there is none.
func rowsOf(tag []byte) (n uint64) {
	for _, c := range tag[bytes.LastIndexByte(tag, ' ')+1:] {
		if c < '0' || c > '9' {
			return 0
		}
		n = n*10 + uint64(c-'0')
	}
	return n
}

// Statements is what was counted for each, those that took longest altogether first.
func (s *Server) Statements(ctx context.Context) ([]report.Statement, error) {
	type key struct{ database, user, text string }
	sum := map[key]*report.Statement{}
	err := s.visit(ctx, func(w *worker) {
		whose := map[*usage]key{}
		for database, t := range w.counters {
			for user, u := range t.users {
				whose[u] = key{database: database, user: user}
			}
		}
		for which, c := range w.calls {
			k := whose[which.usage]
			k.text = c.text
			r := sum[k]
			if r == nil {
				r = &report.Statement{Database: k.database, User: k.user, Text: k.text}
				sum[k] = r
			}
			r.Errors, r.Rows, r.Sent, r.Standby = r.Errors+c.errors, r.Rows+c.rows, r.Sent+c.sent, r.Standby+c.standby
			r.Longest, r.Queued = max(r.Longest, c.longest), r.Queued+c.queued
			r.Times.Add(&c.times)
		}
	})
	if err != nil {
		return nil, err // a loop may still be adding to sum
	}
	all := make([]report.Statement, 0, len(sum))
	for _, r := range sum {
		all = append(all, *r)
	}
	slices.SortFunc(all, func(a, b report.Statement) int {
		return cmp.Or(cmp.Compare(b.Times.Sum, a.Times.Sum), cmp.Compare(a.Text, b.Text))
	})
	return all, nil
}

// ResetStatements begins to count anew.
func (s *Server) ResetStatements(ctx context.Context) error {
	return s.visit(ctx, func(w *worker) { clear(w.calls) })
}
