package e2e

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestPage takes one cluster and one browser through five incidents. In each, the first screen must name
// the cause. It also uses the page's buttons, and checks that user input is shown as text.
func TestPage(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 2, pgtest.WithShape(pgtest.Managed()), pgtest.WithSetting("max_standby_streaming_delay", "-1"))
	r := &rig{T: t, cluster: c, log: &logTail{}}
	r.serve(r.writeConfig(fmt.Sprintf(`routing: {delay_threshold_by_time: 1s}
clusters: {followed: {nodes: [{host: 127.0.0.1, port: %d}, {host: 127.0.0.1, port: %d}], monitor: {user: bench, password: bench}}}
`, c.Node(0).Port, c.Node(1).Port)))
	r.awaitStreaming()
	r.mustPSQL("bench", "CREATE TABLE orders (id int)")
	r.mustPSQL("bench", `SELECT 1 AS "<img src=x onerror=alert(1)>"`)
	b := r.serveHTTP().browse()
	b.awaitText(".verdict", "Node 0 is the primary", "Log in to see")
	b.checkLayout("anonymous", "form")
	b.logIn("bench", "wrong")
	b.awaitText("form", "wrong user name or password")
	b.logIn("bench", "bench")
	b.awaitHealthy()
	b.wantVerdict("healthy", "Healthy", "A failover would succeed now")

	b.selectFollowedCluster()
	b.blockStatement()
	b.pausedFailover()
	b.exhaustedPool()
	b.adviceAndFailedCommand()
	b.laggingStandby()
	b.switchOver()
	primary := b.lossyFailover()
	b.primaryDownWithoutCandidate(primary)
}

// wantVerdict waits until the verdict has all the texts, and checks that its first reason is on the first
// screen. On a desktop, all reasons and the newest event must be there.
func (b browser) wantVerdict(name string, texts ...string) {
	b.Helper()
	b.awaitText(".verdict", texts...)
	b.checkLayout(name, ".verdict li")
	b.awaitFirstScreen(".verdict")
	b.awaitFirstScreen(".recent li")
}

// awaitHealthy runs CHECK first, because the page would show a passing problem that the periodic
// examination has found for another minute.
func (b browser) awaitHealthy() {
	b.Helper()
	b.awaitConsole("CHECK", "verdict|ok")
	b.awaitText(".verdict", "Healthy")
}

// selectFollowedCluster looks at a second cluster, which consists of two of the same nodes.
func (b browser) selectFollowedCluster() {
	b.awaitText(".clusters a", "followed", "healthy")
	b.click(".clusters", "", "followed")
	b.awaitText(".verdict", "2 of 2 nodes", "Another tool performs failovers")
	b.awaitText(".topology", "Detach")
	if text := b.text(); strings.Contains(text, "Promote") || strings.Contains(text, "Pause failover") {
		b.Errorf("the page offers to manage a cluster that it only follows:\n%s", text)
	}
	b.click(".clusters", "", "default")
	b.awaitText(".verdict", "3 of 3 nodes")
}

func (b browser) blockStatement() {
	const text = `as"<img src=x onerror=alert(1)>"`
	b.click("header", "", "Statements")
	b.click("thead", "", "Calls")
	b.do(chromedp.SendKeys("input[type=search]", "ONERROR"))
	b.await("the search to leave one row", "document.querySelectorAll('tbody tr').length === 1")
	b.click("tr", text, "Block")
	b.awaitText("dialog", text, "FOR '10min'")
	b.checkLayout("block-dialog")
	b.confirm("Block statement")
	b.awaitText(".rules", text, "Blocked for another")
	b.awaitText(".verdict", "A statement is blocked")
	if out, err := b.psql("bench", `SELECT 2 AS "<img src=x onerror=alert(1)>"`); err == nil {
		b.Errorf("the blocked statement has run: %s", out)
	}
	b.checkLayout("statements")
	b.click(".rules", "", "Lift")
	b.confirm("Lift rule")
	b.click("header", "", "Overview")
}

func (b browser) pausedFailover() {
	b.mustPSQL("pgpool", "PAUSE FAILOVER; PAUSE bench")
	b.wantVerdict("paused-failover", "Degraded", "Automatic failover is paused", `database "bench" are paused`)
	b.click(".verdict", "", "Resume failover")
	b.confirm("Resume failover")
	b.click(".verdict", "", "Resume clients")
	b.confirm("Resume clients")
	b.awaitHealthy()
}

func (b browser) exhaustedPool() {
	b.mustPSQL("pgpool", "SET pool.size = 1; SET pool.query_wait_timeout = '1h'")
	holder, waiter := b.client(), b.client()
	for _, statement := range []string{"SET application_name = 'forgetful'", "BEGIN; INSERT INTO orders VALUES (0)"} {
		if _, err := holder.Exec(b.Context(), statement); err != nil {
			b.Fatal(err)
		}
	}
	written := make(chan error, 1)
	go func() {
		_, err := waiter.Exec(b.Context(), "INSERT INTO orders VALUES (1)")
		written <- err
	}()
	b.wantVerdict("exhausted-pool", "Degraded", `The pool of user "bench" in database "bench" on node 0 is exhausted`)
	b.awaitText(".figures div", "Pool saturation", "100%")
	b.click("header", "", "Pools")
	b.awaitText("tr", "node 0", "100%")
	b.checkLayout("pools")
	b.click(".verdict", "", "Show clients")
	b.awaitText("tbody tr:first-child", "forgetful", "transaction")
	b.checkLayout("clients")
	b.click("tr", "forgetful", "Disconnect")
	b.confirm("Disconnect client")
	if err := <-written; err != nil {
		b.Errorf("the waiting client: %v", err)
	}
	b.mustPSQL("pgpool", "SET pool.size = 20")
	b.click("header", "", "Overview")
}

// adviceAndFailedCommand checks that advice names its subject, and that a failed command is one event.
func (b browser) adviceAndFailedCommand() {
	b.mustPSQL("pgpool", "SET pool.query_wait_timeout = '2h'")
	b.awaitHealthy()
	b.awaitText(".notes li", "pool.query_wait_timeout: SET has changed the key")
	if out, err := b.psql("pgpool", "RECOVER NODE 0"); err == nil {
		b.Fatalf("the primary was recovered: %s", out)
	}
	b.awaitText(".recent li", "RECOVER NODE 0 failed")
	if text := b.text(); strings.Count(text, "bench: RECOVER NODE 0") != 1 {
		b.Errorf("the failed command is not shown exactly once:\n%s", text)
	}
}

// laggingStandby makes replay on node 2 wait for a reader's lock.
func (b browser) laggingStandby() {
	reader := b.cluster.Conn(2)
	b.cluster.Exec(0, "CREATE TABLE contested ()")
	b.cluster.AwaitCaughtUp(0, 2)
	if _, err := reader.Exec(b.Context(), "BEGIN; SELECT FROM contested"); err != nil {
		b.Fatal(err)
	}
	b.cluster.Exec(0, "DROP TABLE contested")
	b.cluster.Exec(0, "INSERT INTO orders SELECT generate_series(1, 10000)")
	b.wantVerdict("lagging-standby", "Degraded", "Node 2", "Replication lags")
	b.awaitText(".figures .alarming", "Replication lag")
	if _, err := reader.Exec(b.Context(), "ROLLBACK"); err != nil {
		b.Fatal(err)
	}
	b.awaitHealthy()
}

func (b browser) switchOver() {
	b.click(".topology li", "node 1", "Promote")
	b.awaitText("dialog", "Raise the epoch")
	b.confirm("Promote node 1")
	b.awaitStreaming()
	b.awaitText(".verdict", "Node 1 is the primary")
}

// lossyFailover kills node 1, whose commits are asynchronous, and returns the new primary.
func (b browser) lossyFailover() cluster.NodeID {
	b.cluster.Kill(1)
	primary := b.awaitPrimary(1)
	b.awaitAnswer("SELECT count(*) FROM pool_health WHERE subject = 'last failover'", "1")
	b.wantVerdict("lossy-failover", "Degraded", fmt.Sprintf("Node %d is the primary", primary))
	b.awaitText(".topology li", "node 1", "former primary", "down", "run RECOVER NODE 1")
	b.click(".verdict", "", "Recover node 1")
	b.awaitText("dialog", "Configure the node as a standby")
	b.checkLayout("recover-dialog")
	b.closeDialog()
	if out := b.mustPSQL("pgpool", "CHECK"); !strings.HasPrefix(out, "verdict|warning|the cluster is degraded") {
		b.Errorf("CHECK: %s", out)
	}
	return primary
}

func (b browser) primaryDownWithoutCandidate(primary cluster.NodeID) {
	b.cluster.Kill(2 - primary)
	b.awaitText(".verdict", "A failover would not succeed now: no standby is in service")
	client := b.client()
	b.cluster.Kill(primary)
	b.awaitText(".verdict", "Down", "no standby can be promoted")
	ctx, cancel := context.WithCancel(b.Context())
	var writing sync.WaitGroup
	defer writing.Wait()
	defer cancel()
	writing.Go(func() { _, _ = client.Exec(ctx, "INSERT INTO orders VALUES (2)") })
	b.awaitText(".legend", "waiting 1")
	b.wantVerdict("primary-down", "Down", fmt.Sprintf("There is no primary: node %d is out of service", primary), "no standby can be promoted")
	b.awaitConsole("SELECT 'recorded' FROM pool_history WHERE NOT has_primary AND waiting = 1 AND clients > 0", "recorded")
}
