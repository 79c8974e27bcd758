package parselimit

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/pgherd/pgherd/sqlparse"
)

const bulkSize, cachedSize = 350_000, 350_001

// stuckParser does not finish a statement of bulkSize until release is closed.
type stuckParser struct {
	begun   atomic.Int32
	release chan struct{}
}

func (p *stuckParser) Cached(sql []byte) *sqlparse.Facts {
	if len(sql) == cachedSize {
		return new(sqlparse.Facts)
	}
	return nil
}

func (p *stuckParser) Parse(sql []byte) *sqlparse.Facts {
	if len(sql) == bulkSize {
		p.begun.Add(1)
		<-p.release
	}
	return new(sqlparse.Facts)
}

func TestLongStatementsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &stuckParser{release: make(chan struct{})}
		l, bulk := New(p), make([]byte, bulkSize)
		for range 200 {
			go l.Parse(t.Context(), bulk)
		}
		if synctest.Wait(); p.begun.Load() != 1 {
			t.Errorf("%d statements are parsed at once", p.begun.Load())
		}
		for _, size := range []int{600, 10_000, 100_000, cachedSize, 2 << 20} { // A wait would be reported as a deadlock.
			if l.Parse(t.Context(), make([]byte, size)) == nil {
				t.Errorf("a statement of %d bytes has no facts", size)
			}
		}
		canceled, cancel := context.WithCancel(t.Context())
		if cancel(); l.Parse(canceled, bulk) != nil {
			t.Error("a canceled statement was parsed")
		}
		close(p.release)
		if synctest.Wait(); p.begun.Load() != 200 {
			t.Errorf("only %d statements were parsed", p.begun.Load())
		}
	})
}
