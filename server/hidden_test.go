package server

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestHiddenStatementsTakeNoSnapshot runs each kind of statement at the start of a transaction, on a server connection
// that another session has used, and then one that needs a hidden statement. In between, SET TRANSACTION shows whether
// there is a snapshot. All replies must be those of a direct connection.
func TestHiddenStatementsTakeNoSnapshot(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, 1, 1, tenantSchema+`;
		create function folded(t text) returns text immutable language sql as 'select lower(t)';
		create table people (id int generated always as identity (cache 20), name text);
		create index on people (folded(name));
		create procedure nothing() language sql as 'select folded(''a'')'`)
	openers := []string{"lock people in access share mode", "set local work_mem = '5MB'", "reset search_path",
		"reset all", "show work_mem", "savepoint a", "listen news", "unlisten news", "notify news",
		"set constraints all deferred", "fetch from nowhere", "checkpoint", "select folded('A')", "select from people limit 0",
		"update people set name = name where false", "create index on people (folded(name))", "call nothing()",
		"do 'begin perform folded(''a''); end'", "explain (costs off) select folded('A')", "execute mine",
		"declare c cursor for select folded('A')", "commit and chain", "analyze people"}
	needHidden := []string{"set local app.tenant = 'b'; select cached_tenant()", "select lastval()", "execute mine"}
	forms := map[string]func(statements []string) [][]byte{
		"simple":    func(s []string) [][]byte { return encodeEach(s, mQuery) },
		"extended":  func(s []string) [][]byte { return encodeEach(s, mStatements) },
		"one query": func(s []string) [][]byte { return [][]byte{mQuery(s[0]), mQuery(strings.Join(s[1:], "; "))} },
		"one batch": func(s []string) [][]byte { return [][]byte{mStatements(strings.Join(s, "; "))} },
		"open block": func(s []string) [][]byte {
			return [][]byte{mQuery(s[0]), mQuery("lock t in access share mode"), mQuery("/* file */ " + strings.Join(s[1:], "; "))}
		},
	}
	options := []string{"options", "-c app.tenant=a -c search_path=public,pg_catalog"}
	pair, other := newClientPair(r, "bench", options), r.raw(options...)
	random := rand.New(rand.NewPCG(pgtest.Seed(t), 0))
	compare := func(what string, batches [][]byte, pipelined bool) {
		var replies [2]string
		for i, c := range []*rawClient{pair.direct, pair.pooled} {
			if pipelined {
				c.send(concat(batches...))
			}
			for _, batch := range batches {
				if !pipelined {
					c.send(batch)
				}
				replies[i] += c.until('Z') + " "
			}
			c.send(mQuery("rollback"))
			c.until('Z')
		}
		if replies[0] != replies[1] {
			t.Errorf("%s, pipelined %v:\n got %s\nwant %s", what, pipelined, replies[1], replies[0])
		}
	}
	compare("set-up", [][]byte{mQuery("prepare mine as select 'mine'")}, false)
	other.do("prepare mine as select 'other'", "C:PREPARE Z:I")
	for _, opener := range openers {
		for _, level := range []string{"read committed", "repeatable read", "serializable", "repeatable read, read only"} {
			for _, last := range needHidden {
				for _, form := range []string{"simple", "extended", "one query", "one batch", "open block"} {
					if random.IntN(pgtest.Rounds(6, 1)) != 0 {
						continue
					}
					pair.direct.do("discard plans; discard sequences", "C:DISCARD_PLANS C:DISCARD_SEQUENCES Z:I")
					other.do("insert into people (name) select cached_tenant()", "C:INSERT_0_1 Z:I")
					other.do("execute mine", "T D:other C:SELECT_1 Z:I")
					statements := []string{"begin isolation level " + level, opener}
					if random.IntN(4) > 0 { // Without it, the last statement also runs after those that take a snapshot.
						statements = append(statements, "set transaction not deferrable")
					}
					statements = append(statements, strings.Split(last, "; ")...)
					compare(fmt.Sprintf("%s %q", form, statements), forms[form](statements), random.IntN(4) == 0)
				}
			}
		}
	}
}

func encodeEach(statements []string, encode func(string) []byte) (batches [][]byte) {
	for _, s := range statements {
		batches = append(batches, encode(s))
	}
	return batches
}
