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
