package e2e

import (
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/pgherd/pgherd/sqlparse"
)

// TestParserStack checks that the deepest statement that reaches the parser needs no particular ulimit
// -s. The test runs itself under each limit, and parses on enough goroutines to use every thread.
func TestParserStack(t *testing.T) {
	t.Parallel()
	if os.Getenv("PGHERD_TEST_PARSE") != "" {
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() { sqlparse.New(1).Parse([]byte("SELECT 1" + strings.Repeat("+1", 9900))) })
		}
		all.Wait()
		return
	}
	for _, limit := range []string{"512", "$(ulimit -Hs)"} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", "ulimit -s "+limit+` && exec "$0" -test.run '^TestParserStack$'`, os.Args[0])
		cmd.Env = append(os.Environ(), "PGHERD_TEST_PARSE=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("ulimit -s %s: %v\n%.300s", limit, err, out)
		}
	}
}
