package failover

import (
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

func TestShell(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ command, output, err string }{
		{"echo a; echo b >&2", "a\nb", ""},
		{"printf x; exit 7", "x", "exit status 7"},
		{"echo bad postgres://u:1/sesame@db", "bad ***", ""},
		{"head -c 10000 /dev/zero | tr '\\0' y", strings.Repeat("y", maxHookOutput), ""},
	} {
		output, err := runShell(t.Context(), c.command, time.Minute)
		if output != c.output || (err == nil) != (c.err == "") || err != nil && err.Error() != c.err {
			t.Errorf("%s: %q, %v", c.command, output, err)
		}
	}
}

// TestShellTimeout checks that a command that exceeds its timeout is killed together with its children.
func TestShellTimeout(t *testing.T) {
	t.Parallel()
	output := ""
	for limit := 200 * time.Millisecond; output == ""; limit *= 2 { // A busy host may start it late.
		var err error
		output, err = runShell(t.Context(), "sleep 600 & echo $!; wait", limit)
		if err == nil || !strings.Contains(err.Error(), "timeout of "+limit.String()+" exceeded") {
			t.Fatalf("%q, %v", output, err)
		}
	}
	child, err := strconv.Atoi(output)
	if err != nil {
		t.Fatal(err)
	}
	pgtest.Await(t, 5*time.Second, "the child to be gone", func() bool { return syscall.Kill(child, 0) == syscall.ESRCH })
}
