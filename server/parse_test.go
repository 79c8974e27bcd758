package server

import (
	"strings"
	"testing"
)

// TestPreparedTextKeepsItsEncoding checks that a prepared statement means the same on every server
// connection after the session changes its client encoding.
func TestPreparedTextKeepsItsEncoding(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(2))
	c, other := r.raw(), r.raw()
	execute := func(name, want string) {
		t.Helper()
		other.do("begin", "C:BEGIN Z:T")
		other.do("select 1", "T D:1 C:SELECT_1 Z:T") // This takes the most recently used server connection.
		c.send(concat(mRun(name), mSync()))
		if got := c.until('Z'); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
		other.do("commit", "C:COMMIT Z:I")
	}
	c.send(mQuery("set client_encoding = 'LATIN1'"))
	c.until('Z')
	c.send(concat(mParse("parsed", "select length('J\xfcrgen'), ascii('\xfc')"), mSync()))
	c.until('Z')
	c.do("prepare written as select length('J\xfcrgen')", "C:PREPARE Z:I")
	c.send(mQuery("set client_encoding = 'UTF8'"))
	c.until('Z')
	execute("parsed", "2 D:6,252 C:SELECT_1 Z:I")
	execute("written", "2 D:6 C:SELECT_1 Z:I")
	c.send(concat(mParse("euro", "select '\u20ac'"), mSync()))
	c.until('Z')
	c.send(concat(mParse("known", "select '\u20ac'"), mDescribe('S', "known"), mRun("known"), mSync()))
	c.until('Z')
	c.send(mQuery("set client_encoding = 'LATIN1'"))
	c.until('Z')
	execute("euro", "E:26000 Z:I") // LATIN1 has no euro sign.
	execute("known", "E:26000 Z:I")
}

// TestStatementNamesInEveryEncoding lets sessions with different encodings use the same name on one server connection.
func TestStatementNamesInEveryEncoding(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	for _, client := range [][2]string{{"LATIN1", "\xe9"}, {"LATIN1", "\xe9"}, {"UTF8", "\u00e9"}, {"LATIN1", "\xe9"},
		{"SJIS", "\x83\\"}, {"SJIS", "\x83\\"}, {"UTF8", "\u30bd"}} {
		c := r.raw("client_encoding", client[0])
		quoted := `"` + client[1] + `"`
		c.do("execute "+quoted, "E:26000 Z:I")
		c.do("prepare "+quoted+" as select 1", "C:PREPARE Z:I")
		c.do("prepare "+quoted+" as select 2", "E:42P05 Z:I")
		c.do("execute "+quoted, "T D:1 C:SELECT_1 Z:I")
		c.do("set search_path = public", "C:SET Z:I")
		c.do("execute "+quoted, "T D:1 C:SELECT_1 Z:I")
		c.do("deallocate "+quoted, "C:DEALLOCATE Z:I")
		c.do("prepare "+quoted+" as select 4", "C:PREPARE Z:I")
		c.do("execute "+quoted, "T D:4 C:SELECT_1 Z:I")
		c.send(mTerminate())
	}
}

// TestRouteInTheClientsEncoding checks that EXPLAIN ROUTE returns names in the client's encoding.
func TestRouteInTheClientsEncoding(t *testing.T) {
	t.Parallel()
	c := singleNodeRig(t, withPoolSize(1)).raw()
	c.do("set client_encoding = 'LATIN1'", "C:SET Z:I")
	c.send(mQuery("explain route select * from \"Gr\xf6\xdfe\""))
	if got := c.until('Z'); !strings.Contains(got, "Tables: Gr\xf6\xdfe ") {
		t.Errorf("got %q", got)
	}
}
