package stats

import (
	"bytes"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/outcome"
)

// Meter measures the requests of one exchange, and attributes their time, rows and bytes to individual
// statements.
type Meter struct {
	waiting bool          // waiting is set while the session counts as waiting for a server connection.
	wait    waitEntry     // wait is the session's entry in the wait list of its group.
	queued  time.Duration // queued is how long the current request has waited for server connections.

	// lastAnswerAt is when the previous statement of the request was answered, or 0 for the first.
	lastAnswerAt time.Duration
	countedQueue time.Duration // countedQueue is the queue time attributed to earlier statements.
	rows         uint64        // rows is the row count of the current statement.
	sent         uint64        // sent is the number of bytes written to the client in this exchange.
	counted      uint64        // counted is the number of bytes, sent or buffered, attributed to earlier statements.
}

// Waiting reports whether the session is between StartWaiting and StopWaiting.
func (m *Meter) Waiting() bool { return m.waiting }

// StartWaiting counts the session as waiting for a server connection.
func (m *Meter) StartWaiting(g *Group, now time.Duration) {
	g.waiting.add(&m.wait, now)
	m.waiting = true
}

// Waited returns how long the session has been waiting, or 0 if it is not waiting.
func (m *Meter) Waited(now time.Duration) time.Duration {
	if !m.waiting {
		return 0
	}
	return max(now-m.wait.since, time.Microsecond)
}

// StopWaiting ends the wait, and adds its duration to the statistics.
func (m *Meter) StopWaiting(g *Group, now time.Duration) {
	took := now - m.wait.since
	g.waiting.remove(&m.wait)
	m.waiting = false
	m.queued += took
	g.counters.Waiting += took
}

// Queued returns how long the current request has waited for server connections.
func (m *Meter) Queued() time.Duration { return m.queued }

// ResetQueueTime forgets how long the previous request has waited.
func (m *Meter) ResetQueueTime() { m.queued = 0 }

// ResetStatements makes the next statement the first of its request.
func (m *Meter) ResetStatements() { m.lastAnswerAt, m.countedQueue = 0, 0 }

// LastAnswerAt returns when the previous statement of the request was answered, or 0 for the first.
func (m *Meter) LastAnswerAt() time.Duration { return m.lastAnswerAt }

// StatementBytes returns the size of the current statement's reply so far. buffered is as in Answer.
func (m *Meter) StatementBytes(buffered int) uint64 {
	sent := m.sent + uint64(buffered)
	return sent - min(m.counted, sent)
}

// CountSent counts bytes that were written to the client.
func (m *Meter) CountSent(g *Group, n int) {
	g.counters.Sent += uint64(n)
	m.sent += uint64(n)
}

// CountRows counts the rows that a command tag reports.
func (m *Meter) CountRows(tag []byte) { m.rows += rowCountOfTag(tag) }

// RecordRequest records a request that a node has answered.
func (m *Meter) RecordRequest(g *Group, node cluster.NodeID, took time.Duration) {
	g.counters.Queries++
	g.counters.InQuery += took
	g.usage.observe(node, m.queued, took)
}

// Answer describes a statement whose reply has ended.
type Answer struct {
	Text              string         // Text is the normalized statement.
	ID                string         // ID identifies the statement in rules.
	Reason            routing.Reason // Reason is why the statement ran on its node.
	Requested, Now    time.Duration  // Requested is when the statement's request began.
	Buffered          int            // Buffered is the number of bytes that wait to be written to the client.
	OnStandby, Failed bool
}

// RecordStatement updates the statistics of a statement, and returns its duration and queue time. In a
// pipeline, the time and bytes between two replies count for the second statement.
func (m *Meter) RecordStatement(g *Group, a Answer) (took, queued time.Duration) {
	sent := m.sent + uint64(a.Buffered)
	took, queued = a.Now-max(a.Requested, m.lastAnswerAt), m.queued-m.countedQueue
	c := g.owner.statementStats.getOrCreate(g.interned, a.Text)
	c.id = a.ID
	c.reasons[a.Reason]++
	c.notePace(took >= outcome.Slow)
	g.spent += took
	c.times.Observe(took)
	c.longest = max(c.longest, took)
	c.queued += queued
	c.rows += m.rows
	c.sent += m.StatementBytes(a.Buffered)
	if a.OnStandby {
		c.standby++
	}
	if a.Failed {
		c.errors++
	}
	m.lastAnswerAt, m.countedQueue, m.counted, m.rows = a.Now, m.queued, sent, 0
	return took, queued
}

// rowCountOfTag returns the number at the end of a command tag, or 0 if there is none.
func rowCountOfTag(tag []byte) (n uint64) {
	for _, c := range tag[bytes.LastIndexByte(tag, ' ')+1:] {
		if c < '0' || c > '9' {
			return 0
		}
		n = n*10 + uint64(c-'0')
	}
	return n
}
