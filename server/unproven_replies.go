package server

import (
	"errors"
	"time"

	"github.com/pgherd/pgherd/server/internal/stream"
)

// A standby's replies pass the lease's ddlproof.Gate before they are scanned. exposed_reads.go tells the gate what the
// backend has been sent.

// maxProofDelay is how long replies may wait for the primary's evidence.
const maxProofDelay = 15 * time.Second

// maxReadAhead is how many bytes of a large result share one piece of evidence.
const maxReadAhead = 1 << 20

var errNoProof = errors.New("the primary has not confirmed in time that the DDL waits")

// needsProof reports whether concurrent DDL could have changed the replies that have arrived.
func (s *session) needsProof() bool { return s.server.Gate.Unsafe() && s.server.Gate.Overlaps() }

// awaitProof returns when those replies may be relayed. It returns an error if they must not.
func (ex *exchange) awaitProof() error {
	s, gate := ex.session, &ex.session.server.Gate
	gate.Advance()
	arrived := time.Now()
	for {
		seen := s.cluster.proven.Broadcasts()
		passes, never := gate.Check(arrived)
		if passes {
			return nil
		}
		if never == nil && time.Since(arrived) >= maxProofDelay {
			never = errNoProof
		}
		if never != nil {
			s.interruptRead(never)
			return never
		}
		gate.RequestProof()
		s.cluster.proven.WatchSince(ex.task, seen)
		ex.progress.yielded = true
		ex.task.Wait(arrived.Add(maxProofDelay))
	}
}

// readAhead reads what else has arrived of a large result.
func (ex *exchange) readAhead() {
	for size := len(ex.output.Unscanned()); size >= stream.BufferSize/4 && size < maxReadAhead; {
		ex.output.Reserve(2 * size)
		n, _ := ex.output.Fill(ex.session.server.Socket) // The next read of a broken connection fails too.
		if n == 0 {
			return
		}
		size += n
	}
}

// interruptIfUnproven ends a read at once if its next reply would be refused.
func (s *session) interruptIfUnproven() {
	if !s.needsProof() {
		return
	}
	if _, never := s.server.Gate.Check(time.Now()); never != nil {
		s.interruptRead(never)
	}
}

// interruptRead gives up the session's server connection. handleConnLost then retries the read, or reports the cause.
func (s *session) interruptRead(cause error) {
	if s.server.Socket.Abandoned() {
		return
	}
	s.worker.log.Warn("interrupted a read on a standby, because concurrent DDL could not wait for it",
		append(s.logFields(), "node", int(s.server.Node()), "error", cause)...)
	s.server.Gate.Refuse(cause)
	s.cluster.pools.Cancel(s.server) // The backend would not notice that its client has gone.
	s.server.Socket.Abandon()
}
