package admin

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// TestTakeoverAndCommands checks that a takeover waits for a running command, and decides about one that arrives later.
func TestTakeoverAndCommands(t *testing.T) {
	t.Parallel()
	running := make(chan struct{}) // The command sends on it when it begins, and again before it ends.
	console := testConsole(&fakeEngines{promote: func(context.Context, cluster.NodeID, report.PromoteMode, func(string)) error {
		running <- struct{}{}
		running <- struct{}{}
		return nil
	}})
	conn, results := serve(t, console).connect(t, "admin", func(*pgconn.Notice) {}), make(chan error)
	send := func(sql string) {
		_, err := exec(t.Context(), conn, "extended", sql)
		results <- err
	}
	expect := func(err error, want string) {
		t.Helper()
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Fatalf("got %v, want %s", err, want)
		}
	}
	holdCommand := func() {
		expect(console.BeginTakeover(t.Context()), "<nil>")
		go send("SHOW POOL_NODES")
		expect(<-results, "<nil>")
		go send("PROMOTE NODE 1")
		select {
		case <-running:
			t.Fatal("a command has begun during a takeover")
		case <-time.After(50 * time.Millisecond):
		}
	}
	holdCommand()
	console.AbortTakeover()
	<-running
	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	expect(console.BeginTakeover(impatient), "PROMOTE NODE is running")
	<-running
	expect(<-results, "<nil>")

	holdCommand()
	console.FinishTakeover()
	expect(<-results, "FATAL: terminating connection because pgherd has been restarted (SQLSTATE 57P01)")
}

// leavingFleet is a fleet whose member is replaced while a statement asks for the members.
type leavingFleet struct {
	*fakeFleet
	leave func()
}

func (f leavingFleet) Members() []Member {
	f.leave()
	return nil
}

// TestQueryDuringTakeoverOfMember checks that the old process does not report what it sees after it has left the fleet.
func TestQueryDuringTakeoverOfMember(t *testing.T) {
	t.Parallel()
	for _, sql := range []string{"CHECK", "SHOW POOL_FLEET"} {
		deps, fleet := testConsole(&fakeEngines{}).deps, &fakeFleet{}
		deps.Fleet = leavingFleet{fleet, sync.OnceFunc(func() { fleet.console.FinishTakeover() })}
		fleet.console = New(deps)
		conn := serve(t, fleet.console).connect(t, "admin", func(*pgconn.Notice) {})
		if rows, err := exec(t.Context(), conn, "extended", sql); !strings.Contains(fmt.Sprint(err), "57P01") {
			t.Errorf("%s has returned %v, %v", sql, rows, err)
		}
	}
}
