package server

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/server/internal/charset"
	"github.com/pgherd/pgherd/sqlparse"
)

// maxParseOnLoop is the longest SQL, in bytes, that is parsed on the event loop. Parsing can take a
// microsecond per byte.
const maxParseOnLoop = 512

// maxLookupOnLoop is the longest SQL whose facts are looked up in the cache on the event loop, which is 30 times faster.
const maxLookupOnLoop = 16 << 10

// currentEncoding returns the session's current SQL encoding.
func (s *session) currentEncoding() *charset.Encoding {
	if !s.cachedEncoding.Describes(s.Settings.Reported()) {
		s.cachedEncoding = s.worker.encodingOf(s.Settings.Reported())
	}
	return s.cachedEncoding
}

func (w *worker) encodingOf(reported pool.Settings) *charset.Encoding {
	if !w.lastEncoding.Describes(reported) {
		w.lastEncoding = charset.New(reported)
	}
	return w.lastEncoding
}

// details returns what the facts of a query leave open, or nil if the facts are complete.
func (s *session) details(f *sqlparse.Facts, getSQL func() []byte) *sqlparse.Details {
	if !f.HasDetails() || f.Words != nil {
		return nil
	}
	return s.currentEncoding().Details(s.worker.parser, f, getSQL())
}

// parse returns the facts of a query. It applies the configured query patterns now, because the SQL is
// not at hand when a prepared statement is executed.
func (s *session) parse(sql []byte) *sqlparse.Facts { return s.parseIn(s.currentEncoding(), sql) }

func (s *session) parseIn(w *charset.Encoding, sql []byte) *sqlparse.Facts {
	judge := s.config().Judge
	decoded, readable := w.Decode(sql)
	if !readable {
		return judge.ApplyQueryRules(s.worker.parser.UnparsedFacts(sql), sql)
	}
	return judge.ApplyQueryRules(s.parseUTF8(decoded), sql)
}

// parseUTF8 parses decoded SQL. Long SQL is parsed off the event loop.
func (s *session) parseUTF8(sql []byte) *sqlparse.Facts {
	if len(sql) <= maxParseOnLoop || s.exchange == nil {
		return s.worker.parser.Parse(sql)
	}
	if len(sql) <= maxLookupOnLoop {
		if f := s.worker.parser.Cached(sql); f != nil {
			return f
		}
	}
	s.exchange.progress.yielded = true
	return s.parseOffLoop(sql)
}

// parseOffLoop may have to wait for other long statements. If the statement is canceled or the session is terminated
// meanwhile, it stays unparsed.
func (s *session) parseOffLoop(sql []byte) *sqlparse.Facts {
	ex := s.exchange
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var f *sqlparse.Facts
	awaitResult := ex.task.Start(func() {
		defer stop()
		f = s.worker.admission.longParses.Parse(ctx, sql)
	})
	for s.canceled = false; ctx.Err() == nil; ex.task.Wait(time.Time{}) {
		if s.canceled || len(ex.heldCancels) > 0 || s.terminateErr != nil {
			stop()
		}
	}
	awaitResult()
	ex.timing.workEnded = s.now()
	ex.fallback.wait.canceled = ex.fallback.wait.canceled || s.canceled
	if f == nil {
		return s.worker.parser.UnparsedFacts(sql)
	}
	return f
}
