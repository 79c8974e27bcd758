package e2e

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config/sections"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// pairChaos runs a primary and one asynchronous standby with the default failover settings.
type pairChaos struct {
	*chaos
	sent         int
	acknowledged []int // acknowledged has the orders that must exist, or whose loss must be reported.
}

// pairMaintenance has the steps that may lose nothing, in any order.
var pairMaintenance = map[string]func(*pairChaos){
	"order":          (*pairChaos).order,
	"stop primary":   func(c *pairChaos) { c.stopCleanly(c.primary()) },
	"stop standby":   func(c *pairChaos) { c.stopCleanly(c.standby()) },
	"start primary":  func(c *pairChaos) { c.start(c.primary()) },
	"start standby":  func(c *pairChaos) { c.start(c.standby()) },
	"restart pgherd": func(c *pairChaos) { c.restart(0) },
	"switch over":    func(c *pairChaos) { _, _ = c.runCommand(fmt.Sprint("PROMOTE NODE ", c.standby())) }, // It may be refused.
	"outlast grace":  (*pairChaos).outlastGrace,
}

var pairFaults = map[string]func(*pairChaos){
	"crash primary":  func(c *pairChaos) { c.crash(c.primary()) },
	"crash standby":  func(c *pairChaos) { c.crash(c.standby()) },
	"crash with lag": (*pairChaos).crashWithLag,
	"kill pgherd":    func(c *pairChaos) { c.killPgherd(0) },
	"force":          func(c *pairChaos) { _, _ = c.runCommand(fmt.Sprintf("PROMOTE NODE %d FORCE", c.standby())) },
}

// firstPairRounds come before the random ones: a rolling reboot, and a failover that loses commits.
var firstPairRounds = [][]string{
	{"stop standby", "order", "stop primary", "restart pgherd", "start standby", "outlast grace"},
	{"crash with lag", "outlast grace", "order"},
}

// TestPairChaos mixes maintenance and faults, follows the hints of CHECK, and fails back. Maintenance loses no commit,
// no loss is reported as none, and both nodes end in service. PGHERD_CHAOS adds random rounds.
func TestPairChaos(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	for _, access := range []string{"local", "none"} {
		t.Run(access, func(t *testing.T) {
			t.Parallel()
			c := startPairChaos(t, access)
			for _, round := range firstPairRounds {
				c.play(round)
			}
			end := time.Now().Add(chaosDuration(t))
			for first := true; first || time.Now().Before(end); first = false {
				c.play(c.randomRound())
			}
		})
	}
}

func startPairChaos(t *testing.T, access string) *pairChaos {
	p := newProcess(t, 1, realHealthCheck, pgtest.WithShape(pgtest.Shape{Name: "pair"}))
	for range p.cluster.Nodes() {
		p.change("access: local", "access: '"+access+"'")
	}
	c := &pairChaos{chaos: newChaosOn(p, chaosKind{asynchronous: true})}
	c.cluster.Exec(0, "CREATE TABLE orders (id int)")
	c.cluster.AwaitCaughtUp(0, 1)
	c.launch()
	c.followHints()
	return c
}

func (c *pairChaos) standby() cluster.NodeID { return 1 - c.primary() }

func (c *pairChaos) randomRound() (round []string) {
	names := slices.Sorted(maps.Keys(pairMaintenance))
	if c.random.IntN(2) == 0 {
		names = append(names, slices.Sorted(maps.Keys(pairFaults))...)
	}
	for range 3 + c.random.IntN(5) {
		round = append(round, names[c.random.IntN(len(names))])
		if c.random.IntN(2) == 0 {
			round = append(round, "order")
		}
	}
	return round
}

func (c *pairChaos) play(round []string) {
	c.Log(strings.Join(round, ", "))
	epoch := strings.TrimSpace(c.mustPSQL("pgpool", "SELECT coalesce(max(epoch), 0) FROM pool_failover"))
	hadFault := false
	for _, name := range round {
		c.logEvent("%s", name)
		step, isFault := pairFaults[name]
		if !isFault {
			step = pairMaintenance[name]
		}
		hadFault = hadFault || isFault
		step(c)
	}
	c.followHints()
	lost := c.takeLostOrders()
	if lost > 0 && !hadFault {
		c.Fatalf("maintenance has lost %d orders", lost)
	}
	losses := strings.Fields(c.mustPSQL("pgpool", "SELECT loss FROM pool_failover WHERE epoch > "+epoch))
	if lost > 0 && !slices.Contains(losses, "known") && !slices.Contains(losses, "unknown") {
		c.Fatalf("%d orders are lost, but the changes of primary report the losses %v", lost, losses)
	}
	c.failBack()
}

func (c *pairChaos) failBack() {
	if c.primary() != 0 {
		c.mustPSQL("pgpool", "PROMOTE NODE 0")
		c.order()
		c.followHints()
	}
	if lost := c.takeLostOrders(); lost > 0 {
		c.Fatalf("failing back has lost %d orders", lost)
	}
	c.cluster.AwaitCaughtUp(0, 1)
}

func (c *pairChaos) hasPrimary() bool {
	out, _ := c.poll("SELECT count(*) FROM pool_nodes WHERE role = 'primary' AND status = 'up' AND pg_status = 'up'")
	return out == "1\n"
}

// order commits a few rows through pgherd, if there is a primary.
func (c *pairChaos) order() {
	if !c.hasPrimary() {
		return
	}
	ctx, cancel := context.WithTimeout(c.Context(), 10*time.Second)
	defer cancel()
	conn, err := pgx.Connect(ctx, c.dsn)
	if err != nil {
		return
	}
	defer conn.Close(ctx)
	for range 5 {
		c.sent++
		if _, err := conn.Exec(ctx, "INSERT INTO orders VALUES ($1)", c.sent); err == nil {
			c.acknowledged = append(c.acknowledged, c.sent)
		}
	}
}

// takeLostOrders returns how many acknowledged orders the primary lacks, and forgets them.
func (c *pairChaos) takeLostOrders() int {
	present, before := strings.Fields(c.mustPSQL("bench", "/*pgherd: primary*/ TABLE orders")), len(c.acknowledged)
	c.acknowledged = slices.DeleteFunc(c.acknowledged, func(id int) bool { return !slices.Contains(present, strconv.Itoa(id)) })
	return before - len(c.acknowledged)
}

func (c *pairChaos) stopCleanly(id cluster.NodeID) {
	if err := c.cluster.Instance(id).Stop(c.Context(), host.Fast); err != nil {
		c.logEvent("stop of node %d: %v", id, err)
	}
}

// crashWithLag kills the primary after commits that its WAL sender has not sent.
func (c *pairChaos) crashWithLag() {
	id := c.primary()
	for _, pid := range c.cluster.Processes(id) {
		if title, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); bytes.Contains(title, []byte("walsender")) {
			_ = syscall.Kill(pid, syscall.SIGSTOP) // The process may have exited.
		}
	}
	c.order()
	c.crash(id)
}

// outlastGrace gives pgherd the time to replace a missing primary.
func (c *pairChaos) outlastGrace() {
	end := time.Now().Add(sections.DefaultFailover().RestartGrace + 5*time.Second)
	pgtest.Await(c, time.Minute, "a primary, or the end of the grace period", func() bool {
		running, _ := c.cluster.Instance(c.primary()).Running()
		return (running && c.hasPrimary()) || time.Now().After(end)
	})
}

var (
	rowOfNode     = regexp.MustCompile(`^node (\d)\b`)
	hintedCommand = regexp.MustCompile(`\b(RECOVER|ATTACH) NODE \d`)
)

// followHints boots both hosts, and then does only what CHECK advises until both nodes are in service.
func (c *pairChaos) followHints() {
	c.start(c.primary())
	c.start(c.standby())
	var findings string
	lastHint := time.Now()
	for deadline := lastHint.Add(longestCommand); !c.isWhole(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			c.Fatalf("the hints have not brought the pair back:\n%s", findings)
		}
		if time.Since(lastHint) > 3*time.Second { // An operator takes a moment.
			findings, _ = c.poll("CHECK")
			c.followFirstHint(findings)
			lastHint = time.Now()
		}
	}
}

// isWhole also asks the primary, because the console may not have noticed the last step yet.
func (c *pairChaos) isWhole() bool {
	if !c.healthy() {
		return false
	}
	streams, _ := c.psql("bench", "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'")
	return streams == "1\n"
}

func (c *pairChaos) followFirstHint(findings string) {
	for row := range strings.Lines(findings) {
		switch subject := rowOfNode.FindStringSubmatch(row); {
		case subject == nil || subject[1] != fmt.Sprint(c.standby()) || !c.hasPrimary():
		case hintedCommand.MatchString(row):
			out, _ := c.runCommand(hintedCommand.FindString(row)) // The next CHECK shows the result.
			if strings.Contains(out, "has access none") {
				c.Fatalf("CHECK advises a command that is refused: %s%s", row, out)
			}
			return
		case strings.Contains(row, "pg_rewind"):
			c.rewindByHand(c.standby(), c.primary())
			return
		}
	}
}

// rewindByHand keeps the primary_slot_name that pg_rewind has copied, as pg_rewind -R does.
func (c *pairChaos) rewindByHand(id, primary cluster.NodeID) {
	c.logEvent("pg_rewind on node %d", id)
	node, source, file := c.cluster.Instance(id), c.cluster.Node(primary), c.cluster.ConfigFile(id, "postgresql.conf")
	c.start(id) // This completes a crash recovery.
	c.stopCleanly(id)
	own, err := os.ReadFile(file)
	c.must(err)
	c.mustPSQL("bench", "CHECKPOINT")
	c.must(node.Rewind(c.Context(), host.Rewind{Source: source, Credentials: c.cluster.Credentials()}))
	c.write(file, string(own))
	slot, err := node.PrimarySlot(c.Context())
	c.must(err)
	c.must(node.ConfigureStandby(fmt.Sprintf("host=%s port=%d user=bench password=bench", source.Host, source.Port), slot))
	c.start(id)
}
