package state

import (
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// TestTransactionStates checks that the transaction state matches the client's view, whatever happens
// to the server connection.
func TestTransactionStates(t *testing.T) {
	t.Parallel()
	readOnly := sqlparse.Modes{Access: sqlparse.ReadOnly}
	opening := &sqlparse.Facts{Modes: readOnly}
	for steps, want := range map[string]string{
		"begin":                        "T loose",
		"begin end":                    "I",
		"begin read":                   "T loose read",
		"begin read tie":               "T read",
		"begin fail":                   "E told",
		"fail":                         "I",
		"open":                         "T loose read",
		"begin tie lose":               "E untold",
		"begin tie lose tell":          "E told",
		"begin tie lose tell end":      "I",
		"begin tie commit-unknown":     "I",
		"begin write":                  "T wrote",
		"begin write lose end":         "I wrote",
		"begin write answered":         "I wrote",
		"begin tie error chain":        "T loose",
		"begin tie error chain-behind": "T",
	} {
		x := Transaction{status: wire.TxIdle}
		for _, step := range strings.Fields(steps) {
			switch step {
			case "begin":
				x.Begin(readOnly)
			case "end":
				x.End()
			case "fail":
				x.Fail()
			case "lose":
				x.MarkLost(nil)
			case "tell":
				x.MarkLossReported(true)
			case "commit-unknown":
				x.MarkLossReported(false)
			case "open":
				x.UpdateBlock(wire.TxActive, &Effects{}, BlockChange{Begin: opening, TakesSnapshot: true}, true)
				x.Advance(wire.TxActive, false)
			case "read":
				x.UpdateBlock(wire.TxActive, &Effects{}, BlockChange{TakesSnapshot: true}, true)
			case "tie":
				x.UpdateBlock(wire.TxActive, &Effects{}, BlockChange{BindsServer: true}, false)
			case "write":
				x.UpdateBlock(wire.TxActive, &Effects{}, BlockChange{BindsServer: true}, false)
				x.Advance(wire.TxActive, true)
			case "answered":
				x.UpdateBlock(wire.TxIdle, &Effects{blockEffects: blockEffects{ends: true}}, BlockChange{}, false)
				x.Advance(wire.TxIdle, false)
			case "error":
				x.Advance(wire.TxFailed, false)
			case "chain", "chain-behind":
				x.UpdateBlock(wire.TxActive, &Effects{blockEffects: blockEffects{ends: true}}, BlockChange{BindsServer: true}, step == "chain")
				x.Advance(wire.TxActive, false)
			}
		}
		got := string(rune(x.status))
		for _, s := range []struct {
			word string
			is   bool
		}{{"loose", x.block.movable}, {"read", x.block.hasSnapshot}, {"wrote", x.wrote}, {"untold", x.lost == lostUnreported}, {"told", x.lost == lostReported}} {
			if s.is {
				got += " " + s.word
			}
		}
		if got != want {
			t.Errorf("%s: %s, want %s", steps, got, want)
		}
	}
}

// TestKeepsSnapshot checks that a tied block counts as having one snapshot only if that is certain. Each
// query is one batch.
func TestKeepsSnapshot(t *testing.T) {
	t.Parallel()
	parser := sqlparse.New(100)
	const repeatable = "begin isolation level repeatable read"
	for queries, want := range map[string]bool{
		repeatable: false,
		repeatable + " | set local work_mem = 64":                                   false,
		repeatable + " | select 1":                                                  true,
		repeatable + " | select 1 | savepoint a":                                    true,
		repeatable + " | select 1 | commit and chain":                               false,
		repeatable + " | select 1 | commit and chain | select 1":                    true,
		repeatable + " | select 1 | commit; begin | select 1":                       false,
		repeatable + " | set transaction isolation level read committed | select 1": false,
		repeatable + " | set transaction_isolation = 'read committed' | select 1":   false,
		"begin | select 1":                 false,
		"begin | select 1 | " + repeatable: false,
		"begin | set session characteristics as transaction isolation level repeatable read | select 1": false,
	} {
		s := New()
		for sql := range strings.SplitSeq(queries, " | ") {
			var e Effects
			e.AddStatement(parser.Parse([]byte(sql)), nil)
			s.Tx.UpdateBlock(wire.TxActive, &e, BlockChange{}, true)
			s.Tx.Advance(wire.TxActive, false)
		}
		if got := s.KeepsSnapshot(); got != want {
			t.Errorf("%s: %t", queries, got)
		}
	}
}
