package admin

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// TestShellCommandsAreHidden checks that only administrators see shell commands and their output.
func TestShellCommandsAreHidden(t *testing.T) {
	const command = "curl -u hunter2"
	c := testConfig()
	c.Monitor.PasswordCommand, c.Fleet.OnLeader, c.Fleet.OnFollower = command, command, command
	c.Failover.FailoverCommand, c.Failover.FailbackCommand, c.Failover.FollowPrimaryCommand = command, command, command
	c.Failover.FenceCommand = command
	c.Databases["app"] = config.Database{PasswordCommand: command}
	c.Clusters = map[string]config.Cluster{"other": {Monitor: c.Monitor}}
	events, e := cluster.NewEvents(10), &fakeEngines{}
	for _, text := range []string{"failover_command finished after 1s: + " + command, "fleet.on_leader failed after 1m0s: exit status 7: " + command,
		"failback_command failed after 1s: signal: killed: " + command, "failback_command finished after 2ms"} {
		events.Add(cluster.Event{Kind: cluster.EventHook, Text: text})
	}
	for _, text := range []string{"aborted: failover.fence_command failed: exit status 1: a: b\n" + command,
		"could not start the server: exit status 1\nlast lines of /log/a b.log:\nDETAIL: " + command,
		"failed in step backup: recovery.copy_command failed: signal: killed: " + command + "; the node is stopped"} {
		events.Add(cluster.Event{Kind: cluster.EventFailover, Text: text})
	}
	console := New(Deps{Topology: testTopology(), Cluster: e, Recovery: e, Counters: e, Process: e, Traffic: e, Gates: e, Guards: fakeGuards{}, Events: events,
		Config: func() *config.Config { return c }, StatsUsers: []string{"stats"}, Admins: []string{"admin"}, Log: hclog.NewNullLogger()})
	output := func(user, protocol, sql string) string {
		results, err := exec(t.Context(), serve(t, console).connect(t, user, func(*pgconn.Notice) {}), protocol, sql)
		if err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
		return strings.Join(printResult(results[0]), "\n")
	}
	for sql, secrets := range map[string]int{"SHOW POOL_SETTINGS": 9, "SHOW POOL_EVENTS": 6, "SHOW monitor.password_command": 1,
		"SELECT setting FROM pool_settings WHERE setting LIKE '%hunter%'": 9, "SELECT upper(event), event FROM pool_events": 6} {
		for _, protocol := range []string{"simple", "extended"} {
			if out := output("stats", protocol, sql); strings.Contains(strings.ToLower(out), "hunter2") {
				t.Errorf("%s shows a stats user: %s", sql, out)
			}
			if got := strings.Count(output("admin", protocol, sql), "hunter2"); got != secrets {
				t.Errorf("%s shows an administrator %d commands, want %d", sql, got, secrets)
			}
		}
	}
	const want = "failover_command finished after 1s: ***\nfleet.on_leader failed after 1m0s: exit status 7: ***\n" +
		"failback_command failed after 1s: signal: killed: ***\nfailback_command finished after 2ms\n"
	if out := output("stats", "simple", "SELECT event FROM pool_events"); !strings.Contains(out, want) {
		t.Errorf("a stats user sees: %s", out)
	}
}

// TestOutputIsNoKnownCause checks that a finding is not replaced by a part of a command's output, which would escape the mask.
func TestOutputIsNoKnownCause(t *testing.T) {
	for _, output := range []string{"dial tcp: lookup hunter2.example: no such host", "dial tcp hunter2:623: connect: refused"} {
		found := groupByCause([]finding{{severity: severityWarning, problem: "failover.fence_command failed: exit status 1: " + output}})
		if got := withoutOutput(found[0].problem); got != "failover.fence_command failed: exit status 1: ***" {
			t.Errorf("a stats user sees %q", got)
		}
	}
}

// TestErrorMessagesAreMasked checks what a stats user sees of a finding and its hint.
func TestErrorMessagesAreMasked(t *testing.T) {
	const failed = "9 of 9 writes have failed in the last 5s: "
	for text, want := range map[string]string{
		failed + `bad input: "hunter2" (SQLSTATE 22P02)|see the log`:                   failed + "*** (SQLSTATE 22P02)|see the log",
		failed + "a (SQLSTATE 08006)\ntoken 1234 (SQLSTATE 28000)|not hunter2":         failed + "*** (SQLSTATE 28000)|not ***",
		`connect_query failed: ERROR: near "hunter2" (SQLSTATE 42601); retrying|db1`:   "connect_query failed: *** (SQLSTATE 42601); retrying|db1",
		`cannot log in: FATAL: too many connections for "web" (SQLSTATE 53300)|on db1`: "",
	} {
		problem, hint, _ := strings.Cut(text, "|")
		row := []any{problem, hint}
		if hideSecrets(row); fmt.Sprintf("%s|%s", row...) != cmp.Or(want, text) {
			t.Errorf("%s became %q", text, row)
		}
	}
}
