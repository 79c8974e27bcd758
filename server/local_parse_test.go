package server

import (
	"os/exec"
	"strings"
	"testing"
)

// TestParseWithExhaustedPool checks that pgherd answers the Parse of a known statement while all server
// connections are taken, and that the server parses the statement when it is first used.
func TestParseWithExhaustedPool(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(1))
	one, two, three := r.raw(), r.raw(), r.raw()
	prepare := func(name string) []byte { return concat(mParse(name, "select count(*) from promised"), mSync()) }
	one.do("create table promised (i int)", "C:CREATE_TABLE Z:I")
	one.send(prepare("s"))
	one.want(1, "1 Z:I")
	one.do("begin", "C:BEGIN Z:T")
	one.do("insert into promised values (1)", "C:INSERT_0_1 Z:T")
	for _, name := range []string{"s", "other"} {
		two.send(prepare(name))
		two.want(1, "1 Z:I")
	}
	one.do("commit", "C:COMMIT Z:I")
	two.send(concat(mRun("s"), mSync()))
	two.want(1, "2 D:1 C:SELECT_1 Z:I")

	one.do("begin", "C:BEGIN Z:T")
	one.do("drop table promised", "C:DROP_TABLE Z:T")
	three.send(prepare("s"))
	three.want(1, "1 Z:I")
	one.do("commit", "C:COMMIT Z:I")
	three.send(concat(mRun("s"), mSync()))
	three.want(1, "E:42P01 Z:I")
}

// TestPgbenchPreparesWithSmallPool checks that a single-threaded program with more connections than the
// pool does not deadlock when it prepares statements inside transactions.
func TestPgbenchPreparesWithSmallPool(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(3))
	for _, run := range [][]string{{"-i", "-q"}, {"-n", "-c", "12", "-j", "1", "-t", "20", "-M", "prepared"}} {
		out, err := exec.CommandContext(t.Context(), "pgbench", append(run, r.dsn())...).CombinedOutput()
		if err != nil || (run[0] == "-n" && !strings.Contains(string(out), "processed: 240/240")) {
			t.Fatalf("pgbench %s: %v\n%s", run, err, out)
		}
	}
}
