package server

import (
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/stream"
)

// encodeLarge streams a frame that is too large to buffer. Its contents are not analyzed, so its
// effects are unknown.
func (ex *exchange) encodeLarge(typ byte, size int) (frameResult, error) {
	if ex.refuseUnanalyzed(typ == wire.Query || typ == wire.FunctionCall, size) {
		return advanced, nil
	}
	b := ex.input.Pending()
	switch typ {
	case wire.CopyData:
	case wire.Query:
		return ex.encodeLargeQuery(size), nil
	case wire.FunctionCall:
		ex.encodeFunctionCall(nil)
	default:
		if len(b) < stream.BufferSize/2 { // Wait for the beginning of the frame, which has the names.
			ex.input.Reserve(stream.BufferSize)
			return needsInput, nil
		}
		if ex.prepared.mustWaitForNames(typ, b) {
			return needsEarlierBatches, nil
		}
		if typ == wire.Bind && ex.guards.rules != nil && ex.refuseByRule(typ, b, size) {
			return advanced, nil
		}
		if typ == wire.Bind {
			return ex.encodeBind(b, size)
		}
		if err := ex.prepared.encodeLargeParse(b); err != nil {
			return 0, err
		}
	}
	return ex.streamFrame(size), nil
}

// maxLeadingSize is how much of a streamed Query is buffered to find its first statement that takes a snapshot.
const maxLeadingSize = 16 << 20

// encodeLargeQuery is encodeLarge for a Query. Its beginning shows where a hidden statement can go; see hidden.go.
func (ex *exchange) encodeLargeQuery(size int) frameResult {
	s := ex.session
	if s.server.EarlySnapshot {
		beginning := s.worker.parser.UnparsedFacts(ex.input.Pending()[wire.HeaderLen:])
		if e := s.admitAfterEarlySnapshot(beginning); e != nil {
			ex.dropRefused(e, size)
			return advanced
		}
	}
	f := s.worker.parser.OversizedFacts()
	f.StartsWithoutSnapshot = true // It may.
	if b := ex.input.Pending(); ex.mayHaveToSplit(f) {
		if len(b) < ex.progress.leadingSize {
			ex.input.Reserve(ex.progress.leadingSize)
			return needsInput
		}
		ex.progress.leadingSize = 0
		if ex.pipeline.Unanswered() > 0 {
			ex.ahead.clearFacts()
			return needsAllReplies
		}
		switch done := ex.splitForHidden(f, b[wire.HeaderLen:], false); {
		case done == leftWhole:
			f.StartsWithoutSnapshot = false
		case done == awaitsRest && size > maxLeadingSize:
			ex.dropRefused(pgerr.TooLongAfterTransactionEnd(maxLeadingSize), size)
			return advanced
		case done == awaitsRest:
			ex.progress.leadingSize = size
			ex.input.Reserve(size)
			return needsInput
		case done == sentFirstPart:
			return advanced
		case len(b) < maxLeadingSize: // Doubling the size keeps the time for all attempts linear.
			ex.progress.leadingSize = min(2*len(b), size)
			ex.input.Reserve(ex.progress.leadingSize)
			return needsInput
		default:
			ex.dropRefused(pgerr.LeadingPartTooLong(maxLeadingSize), size)
			return advanced
		}
	}
	ex.isolation.isolate(f, true)
	ex.noteIndirectDDL(f, func() []byte { return nil })
	ex.prepared.freeForeignNamesSilently()
	before := ex.request.saveUnnamed()
	ex.session.Statements.DropUnnamed()
	ex.pipeline.Open().AddStreamedQuery()
	ex.pipeline.Expect(pipeline.Reply{Request: pipeline.Query, UnnamedEffect: pipeline.ReplacesUnnamed,
		PreviousUnnamed: before})
	ex.pipeline.FinishBatch()
	return ex.streamFrame(size)
}

func (ex *exchange) streamFrame(size int) frameResult {
	ex.retry.disable()
	ex.input.StreamFrame(size)
	return advancedIf(ex.passFrameBytes())
}

// dropRefused fails a Query or a FunctionCall that need not have arrived completely.
func (ex *exchange) dropRefused(e *wire.Error, size int) {
	ex.noteOwnError(e)
	ex.refuseQuery(fastPathCall, e)
	ex.retry.disable()
	ex.input.DropFrame(size)
}

// A Parse larger than stream.MaxBufferedFrame is streamed to the server, and pgherd keeps no copy. The
// statement cannot be prepared on another connection, so the session keeps this one until the statement
// is closed or replaced. The statement's effects are unknown: it runs on the primary, and the session's
// state is queried once the statement is gone.

// encodeLargeParse records the statement that a streamed Parse prepares. b is the beginning of the
// frame. A named statement has the same name on the server as in the client.
func (pr *preparer) encodeLargeParse(b []byte) error {
	s := pr.session
	text, sql, ok := wire.CString(b[wire.HeaderLen:])
	if !ok {
		return wire.Violation("malformed Parse message")
	}
	name, f := string(text), s.worker.parser.OversizedFacts()
	f.StartsWithoutSnapshot = s.worker.parser.UnparsedFacts(sql).StartsWithoutSnapshot
	pr.freeForeignNames()
	s.group.Counts().ClientParses++
	e := pipeline.Reply{Request: pipeline.Parse, Facts: f}
	switch {
	case name == "":
		e.UnnamedEffect, e.PreviousUnnamed = pipeline.ReplacesUnnamed, pr.request.saveUnnamed()
		s.SetStreamedUnnamed(f, s.server)
	case s.usesClientNames():
		e.ClientName, e.Previous = name, s.Statements.Lookup(name)
		s.PutStatement(name, state.NewPrepared(pool.NewStreamedStatement(), f, 0))
	case pr.request.serverWillReject(f): // The server reports the error.
	case s.Statements.Has(name):
		pr.preparePlaceholder(name)
	default:
		e.ClientName, e.ServerName = name, name
		pr.freeName(name)
		s.PutStreamed(name, f, s.server)
	}
	pr.pipeline.Expect(e)
	return nil
}
