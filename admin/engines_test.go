package admin

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// engineError is an error with an SQLSTATE and a hint, like those that the engines return.
type engineError struct{ message, code, hint string }

func (e engineError) Error() string    { return e.message }
func (e engineError) SQLState() string { return e.code }
func (e engineError) Hint() string     { return e.hint }

// fakeEngines fakes the failover and recovery engines, the counters and the console's other
// dependencies. Its function fields may be replaced before a session starts.
type fakeEngines struct {
	promote       func(ctx context.Context, node cluster.NodeID, mode report.PromoteMode, progress func(string)) error
	recover       func(ctx context.Context, node cluster.NodeID, progress func(string)) error
	reloadErr     error
	awaitReleased func(ctx context.Context) error

	suspended atomic.Bool

	mu    sync.Mutex
	calls []string
}

func (e *fakeEngines) recordCall(call string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.calls = append(e.calls, call)
}

func (e *fakeEngines) recordedCalls() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return append([]string{}, e.calls...)
}

func (e *fakeEngines) Upgrade(_ context.Context, step report.UpgradeStep, mode report.PromoteMode, progress func(string)) error {
	progress(fmt.Sprintf("%s, forced: %v", step, mode == report.Force))
	return nil
}

func (e *fakeEngines) ExplainUpgrade(context.Context) (report.Plan, error) {
	return report.Plan{Steps: []string{"shut down node 0"}, Warnings: []string{"node 0 has logical slots"}}, nil
}

func (e *fakeEngines) Promote(ctx context.Context, node cluster.NodeID, mode report.PromoteMode, progress func(string)) error {
	e.recordCall("promote " + mode.String())
	if e.promote != nil {
		return e.promote(ctx, node, mode, progress)
	}
	if node == 0 {
		return engineError{"node 0 is already the primary", "55000", "choose a standby"}
	}
	progress("stop node 0")
	progress(mode.String() + " to node 1")
	return nil
}

func (e *fakeEngines) Attach(context.Context, cluster.NodeID) error {
	e.recordCall("attach")
	return nil
}

func (e *fakeEngines) Detach(_ context.Context, node cluster.NodeID) error {
	e.recordCall("detach")
	if node == 2 {
		return errors.New("state file: no space left on device")
	}
	return nil
}

func (e *fakeEngines) DetachGracefully(_ context.Context, _ cluster.NodeID, progress func(string)) error {
	progress("waiting")
	return nil
}

func (e *fakeEngines) Restart(_ context.Context, _ cluster.NodeID, progress func(string)) error {
	progress("stop and start")
	return nil
}

func (e *fakeEngines) Examine(context.Context) []report.Finding {
	return []report.Finding{{Node: 1, Problem: "the disk is old", Hint: "buy one"}}
}

func (e *fakeEngines) PauseFailover(context.Context) error {
	e.recordCall("pause failover")
	return nil
}
func (e *fakeEngines) ResumeFailover(context.Context) error {
	e.recordCall("resume failover")
	return nil
}

func (e *fakeEngines) Recover(ctx context.Context, node cluster.NodeID, how RecoverOptions, progress func(string)) error {
	e.recordCall("recover")
	if how.Mode != report.Undecided {
		progress("by " + how.Mode.String())
	}
	if how != (RecoverOptions{Mode: how.Mode, Source: cluster.NoNode}) {
		progress(fmt.Sprintf("%+v", how))
	}
	if e.recover != nil {
		return e.recover(ctx, node, progress)
	}
	progress("base backup 100 %")
	return nil
}

func (e *fakeEngines) Explain(_ context.Context, node cluster.NodeID, mode report.PromoteMode) (report.Plan, error) {
	if node == 2 && mode == report.Switchover {
		return report.Plan{Steps: []string{"raise the epoch"}, Obstacles: []report.Finding{{Problem: "node 2 is detached", Hint: "ATTACH NODE 2"}, {Problem: "the node does not stream", Transient: true}}}, nil
	}
	return report.Plan{Steps: []string{"stop node 0", "promote node 1"}}, nil
}

func (e *fakeEngines) ExplainNode(_ context.Context, node cluster.NodeID, command report.NodeCommand) (report.Plan, error) {
	return report.Plan{Steps: []string{fmt.Sprintf("%s node %d", command, node)}}, nil
}

func (e *fakeEngines) Changes(context.Context) ([]report.Change, error) {
	at := time.Date(2024, 5, 6, 7, 8, 9, 0, time.UTC)
	return []report.Change{{Epoch: 1, Kind: "failover", From: 2, To: 0, Since: at.Add(-time.Hour), End: 0x3000000, Complete: true},
		{Epoch: 2, Kind: "promote", From: 0, To: 1, Phase: "quiesce", Since: at}}, nil
}

func (e *fakeEngines) Check(context.Context, cluster.NodeID) error {
	return engineError{"access of node 2 is none", "55000", "set access"}
}

func (e *fakeEngines) CheckConfig() error { return e.reloadErr }

func (e *fakeEngines) NodeStats(context.Context) ([]report.NodeStats, error) {
	return []report.NodeStats{{Selects: 1, Inserts: 2, Updates: 3, Deletes: 4, DDL: 5, Others: 6, Errors: 9}, {Selects: 7}, {}}, nil
}

func (e *fakeEngines) Health(node cluster.NodeID) report.Health {
	if node == 2 {
		return report.Health{}
	}
	at := time.Date(2024, 5, 6, 7, 8, 9, 0, time.UTC)
	return report.Health{Total: 4, Success: 4, Retries: 1, MaxRetries: 1, Longest: 9 * time.Millisecond, Shortest: 2 * time.Millisecond,
		Sum: 13 * time.Millisecond, Last: at, LastSuccess: at}
}

func (e *fakeEngines) NodeLoad(node cluster.NodeID) report.NodeLoad {
	if node != 1 {
		return report.NodeLoad{}
	}
	return report.NodeLoad{Reads: 70, Errors: 2, Time: time.Second, Running: 3, Rate: 1.5, P50: time.Millisecond, P99: 40 * time.Millisecond,
		Reduction: 0.5, Reason: "it is slower or busier than another standby"}
}

func (e *fakeEngines) RouteCounts() []report.Route {
	return []report.Route{{Node: 0, Reason: "writes", Count: 7}, {Node: 1, Reason: "balanced", Count: 11}}
}

func (e *fakeEngines) RetryCounts() []report.Retries {
	return []report.Retries{{Node: 1, Reason: "backend crashed", Retried: 2, GivenUp: 1}}
}

func (e *fakeEngines) Selects(node cluster.NodeID) uint64 { return 100 * uint64(node) }

func (e *fakeEngines) PendingRestart() []string { return []string{"loops"} }

func (e *fakeEngines) Reload() ([]string, error) {
	e.recordCall("reload")
	if e.reloadErr != nil {
		return nil, e.reloadErr
	}
	return []string{"pool.size: 20 -> 30"}, nil
}

func (e *fakeEngines) Clients(context.Context) ([]report.Client, error) {
	at := time.Date(2024, 5, 6, 7, 8, 9, 0, time.UTC)
	return []report.Client{
		{ID: 1, Database: "app", User: "joe", State: report.ClientActive, Host: "10.0.0.9", Port: 4711, LocalHost: "10.0.0.1", LocalPort: 9999, Connected: at, Request: at.Add(time.Minute), Server: 5, ApplicationName: "shop",
			Node: 1, Pin: "listen", Consistency: "session", Token: "0/3000100", TokenPending: true,
			Activity: report.Executing, Statement: "update t set n=$1", PID: 99, WaitType: "Lock", WaitEvent: "tuple", BlockedBy: []uint32{7, 8}},
		{ID: 2, Database: "app", User: "joe", State: report.ClientWaiting, Connected: at, Waited: 1500 * time.Millisecond, Node: -1, Consistency: "global"},
		{ID: 3, Database: "app", User: "ann", Replication: "logical", State: report.ClientIdle, Host: "::1", Port: 4712, Connected: at, Prepared: 2, Node: -1, Consistency: "session"},
	}, nil
}

func (e *fakeEngines) ClientGroups(ctx context.Context) (all []report.ClientGroup, err error) {
	clients, err := e.Clients(ctx)
	for _, c := range clients {
		all = append(all, report.ClientGroup{Database: c.Database, User: c.User, State: c.State, Clients: 1, Longest: c.Waited})
	}
	return all, err
}

func (e *fakeEngines) ErrorCounts(context.Context) ([]report.ErrorCount, error) {
	return []report.ErrorCount{{Code: "23505", Count: 3}, {Code: "40001", Count: 2}}, nil
}

func (e *fakeEngines) Statements(context.Context) ([]report.Statement, error) {
	s := report.Statement{Database: "app", User: "joe", Text: "select $1", ID: "375fa1233f1f09a8", Route: "balanced", Running: 1, RunningFor: time.Second,
		Errors: 1, Rows: 3, Sent: 120, Standby: 2, Longest: 3 * time.Millisecond}
	for i := range 4 {
		s.Times.Observe(time.Duration(i) * time.Millisecond)
	}
	return []report.Statement{s}, nil
}

func (e *fakeEngines) History() []report.Interval {
	return []report.Interval{{At: time.Date(2026, 10, 3, 9, 0, 0, 0, time.UTC), Length: 10 * time.Second, Primary: 25, Standby: 100, Transactions: 120,
		Errors: 1, Clients: 30, Waiting: 2, Median: time.Millisecond, P99: 20 * time.Millisecond}}
}

func (e *fakeEngines) ResetStatements(context.Context) error { e.recordCall("reset"); return nil }

func (e *fakeEngines) Loops(context.Context) ([]report.Loop, error) {
	return []report.Loop{{Number: 0, Clients: 3, Delay: 17 * time.Microsecond}}, nil
}

func (e *fakeEngines) Servers(context.Context) ([]report.Server, error) {
	at := time.Date(2024, 5, 6, 7, 0, 0, 0, time.UTC)
	return []report.Server{
		{ID: 5, Node: 1, Database: "app", User: "joe", State: report.ServerActive, PID: 99, Connected: at, Client: 1, Leases: 7},
		{ID: 6, Node: 0, Database: "app", User: "joe", PID: 98, Connected: at},
	}, nil
}

func (e *fakeEngines) Pools() []report.Pool {
	return []report.Pool{{Node: 0, Database: "app", User: "joe", Idle: 1, Waiting: 1}, {Node: 1, Database: "app", User: "joe", Active: 1}}
}

func (e *fakeEngines) Traffic(context.Context) ([]report.Traffic, error) {
	c := report.Counts{Transactions: 600, Queries: 1200, Received: 60000, InQuery: 12 * time.Second}
	return []report.Traffic{{Database: "app", Total: c, Period: c, Length: time.Minute}}, nil
}

func (e *fakeEngines) RotateLog() (string, error) { return "", nil }

func (e *fakeEngines) Shutdown(mode ShutdownMode) { e.recordCall(mode.String()) }

func (e *fakeEngines) Set(key, value string) ([]string, error) {
	if key == "pool.sise" {
		return nil, errors.New(`unknown key "pool.sise"`)
	}
	return []string{key + ": " + value}, nil
}

func (e *fakeEngines) Reset(key string) ([]string, error) { return e.Set(key, "the file's value") }
func (e *fakeEngines) Overridden() []string               { return nil }

func (e *fakeEngines) Pause(database string) bool { return !e.recordGateCall("pause", database).Paused }
func (e *fakeEngines) Resume(database string) bool {
	return e.recordGateCall("resume", database).Paused
}
func (e *fakeEngines) Disable(database string) bool {
	return !e.recordGateCall("disable", database).Disabled
}
func (e *fakeEngines) Enable(database string) bool {
	return e.recordGateCall("enable", database).Disabled
}
func (e *fakeEngines) Reconnect(database string)                      { e.recordGateCall("reconnect", database) }
func (e *fakeEngines) AwaitReconnected(context.Context, string) error { return nil }
func (e *fakeEngines) Kill(context.Context, string) (int, error)      { e.recordCall("kill"); return 3, nil }

func (e *fakeEngines) AwaitReleased(ctx context.Context, _ string) error {
	if e.awaitReleased != nil {
		return e.awaitReleased(ctx)
	}
	return nil
}

// Suspend reports that it disconnected two clients.
func (e *fakeEngines) Suspend(_ context.Context, database string) (int, error) {
	e.recordCall("suspend " + database)
	e.suspended.Store(true)
	return 2, nil
}

func (e *fakeEngines) KillClient(_ context.Context, id uint64) (bool, error) { return id == 3, nil }

// recordGateCall records a call and returns the database's previous state.
func (e *fakeEngines) recordGateCall(call, database string) report.Gate {
	e.recordCall(call + " " + database)
	return e.Gate(database)
}

// Gate reports the database "held" as paused, disabled and suspended.
func (e *fakeEngines) Gate(database string) report.Gate {
	return report.Gate{Paused: database == "held", Disabled: database == "held", Suspended: database == "held" || e.suspended.Load()}
}

func (e *fakeEngines) AskingReads() report.AskingReads                { return report.AskingReads{} }
func (e *fakeEngines) KeptReads() []report.KeptReads                  { return nil }
func (e *fakeEngines) UnreadableCatalogs() []report.UnreadableCatalog { return nil }

func (e *fakeEngines) RoleLookupFailure() (time.Time, error) { return time.Time{}, nil }

func (e *fakeEngines) CountedClients() int { return 0 }
