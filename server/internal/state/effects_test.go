package state

import (
	"testing"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// TestLocksAreQueriedOnlyAfterRelease checks that pgherd queries a session's advisory locks only after
// a statement that may have released one.
func TestLocksAreQueriedOnlyAfterRelease(t *testing.T) {
	t.Parallel()
	parser := sqlparse.New(1)
	for sql, want := range map[string]bool{
		"drop table t": false, "drop index concurrently i": false, "close c": false, "unlisten *": false, "select 1": false,
		"discard all": true, "select pg_advisory_unlock(1)": true, "select PG_ADVISORY_UNLOCK_ALL()": true,
		"create table t as select PG_advisory_unlock(1)": true, "drop table t; select pg_advisory_unlock(1)": true,
	} {
		f := parser.Parse([]byte(sql))
		if got := releasedBy(f, parser.Details(f, []byte(sql))).Has(sqlparse.StateLocks); got != want {
			t.Errorf("%s: asked %v, want %v", sql, got, want)
		}
	}
}

// TestSyntaxErrorLeavesStateKnown checks that unparsed SQL does not make the session state unknown if
// the server also rejects its syntax.
func TestSyntaxErrorLeavesStateKnown(t *testing.T) {
	t.Parallel()
	syntax := &wire.Error{Severity: wire.SeverityError, Code: "42601", Position: 1, Routine: "scanner_yyerror"}
	within := &wire.Error{Severity: wire.SeverityError, Code: "42601", Routine: "scanner_yyerror"}
	for _, c := range []struct {
		name    string
		tag     string
		err     *wire.Error
		unknown bool
	}{
		{"a syntax error", "", syntax, false},
		{"after a statement", "SET", syntax, true},
		{"in a function's text", "", within, true},
		{"no error", "SELECT 1", nil, true},
	} {
		var e Effects
		text, parser := []byte("selec 1"), sqlparse.New(1)
		f := parser.Parse(text)
		e.AddStatement(f, parser.Details(f, text))
		if c.tag != "" {
			e.unparsed.onCommandComplete(c.tag)
		}
		if c.err != nil {
			e.unparsed.onError(c.err)
		}
		if got := e.unparsed.sideEffects.State != 0; got != c.unknown {
			t.Errorf("%s: state is unknown: %v", c.name, got)
		}
	}
}
