package pgtest

import (
	"context"
	"fmt"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// DescribeTimeout limits each request for the state of a failed test, because a node or pgherd may hang.
const DescribeTimeout = 5 * time.Second

// description describes a part of the state of a test.
type description struct {
	test     string
	describe func() string
}

// pending has the descriptions of the running tests that have not been printed.
var pending struct {
	sync.Mutex
	list []description
}

// OnFailure adds the result of describe to what ExplainFailure prints for t or one of its subtests. describe runs at
// most once, and before the cleanup functions that t has registered so far. It must not block or end the test.
func OnFailure(t testing.TB, describe func() string) {
	pending.Lock()
	defer pending.Unlock()
	pending.list = append(pending.list, description{t.Name(), describe})
	t.Cleanup(func() {
		ExplainFailure(t)
		takeDescriptions(func(d description) bool { return d.test == t.Name() })
	})
}

// ExplainFailure prints the descriptions of OnFailure and the stacks of the test's goroutines, if t has failed. Await and
// Step call it. Also call it before a cleanup function destroys evidence, for example by closing a client's connection.
func ExplainFailure(t testing.TB) {
	if !t.Failed() {
		return
	}
	descriptions := takeDescriptions(func(d description) bool { return strings.HasPrefix(t.Name()+"/", d.test+"/") })
	if len(descriptions) == 0 {
		return
	}
	stacks := stacksOf(t) // The descriptions start goroutines of their own.
	for _, d := range slices.Backward(descriptions) {
		fmt.Fprintln(t.Output(), strings.TrimSpace(d.describe()))
	}
	fmt.Fprintf(t.Output(), "The goroutines of the test:\n%s\n", stacks)
}

// takeDescriptions removes the descriptions that match from pending, and returns them.
func takeDescriptions(match func(description) bool) (taken []description) {
	pending.Lock()
	defer pending.Unlock()
	for _, d := range pending.list {
		if match(d) {
			taken = append(taken, d)
		}
	}
	pending.list = slices.DeleteFunc(pending.list, match)
	return taken
}

// Step runs a subtest that shares its rig with later ones, and ends t if it fails. The rig may then be in any state,
// so later subtests would only fail for the same cause.
func Step(t *testing.T, name string, step func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		defer ExplainFailure(t)
		step(t)
	})
	if t.Failed() {
		t.FailNow()
	}
}

// labelGoroutines marks the current goroutine, and all that it starts from now on, as belonging to t.
func labelGoroutines(t testing.TB) {
	pprof.SetGoroutineLabels(pprof.WithLabels(context.Background(), pprof.Labels("test", topLevelName(t))))
}

func topLevelName(t testing.TB) string {
	name, _, _ := strings.Cut(t.Name(), "/")
	return name
}

// stacksOf returns the stacks of this process, without those that belong to other tests. Equal stacks appear once,
// after their number.
func stacksOf(t testing.TB) string {
	var profile strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&profile, 1) // A Builder does not fail.
	_, all, _ := strings.Cut(profile.String(), "\n")
	ownLabel := fmt.Sprintf(`"test":%q`, topLevelName(t))
	stacks := slices.DeleteFunc(strings.Split(all, "\n\n"), func(stack string) bool {
		if strings.Contains(stack, "# labels:") {
			return !strings.Contains(stack, ownLabel)
		}
		return strings.Contains(stack, "testing.tRunner")
	})
	return strings.Join(stacks, "\n\n")
}

// backendsQuery describes the backends of a node, with the locks that they wait for.
const backendsQuery = `
SELECT coalesce(string_agg(format('pid=%s %s application=%L state=%L wait=%s/%s blocked_by=%s xmin=%s query=%L',
           pid, backend_type, application_name, state, wait_event_type, wait_event, pg_blocking_pids(pid), backend_xmin,
           left(regexp_replace(query, '\s+', ' ', 'g'), 200)), E'\n' ORDER BY pid), '')
FROM pg_stat_activity
WHERE pid <> pg_backend_pid() AND backend_type IN ('client backend', 'walsender', 'walreceiver', 'startup')`

// describeBackends describes what the backends of all nodes are doing.
func (c *TestCluster) describeBackends() string {
	var text strings.Builder
	for _, n := range c.nodes {
		backends, err := c.backends(n.ID)
		if err != nil {
			backends = err.Error()
		}
		fmt.Fprintf(&text, "The backends of node %d:\n%s\n", n.ID, backends)
	}
	return text.String()
}

func (c *TestCluster) backends(id cluster.NodeID) (text string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), DescribeTimeout)
	defer cancel()
	conn, err := c.Connect(ctx, id, superuser.Database)
	if err != nil {
		return "", err
	}
	defer conn.Close(ctx)
	err = conn.QueryRow(ctx, backendsQuery).Scan(&text)
	return text, err
}
