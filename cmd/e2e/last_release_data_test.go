package e2e

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// The roles of the nodes after the last release has served the cluster.
const (
	formerPrimary cluster.NodeID = iota
	currentPrimary
	detachedStandby
)

const blockedQuery = "SELECT max(delta) FROM pgbench_history"

// installation is a single instance or a fleet, with a WAL store on each member and a further cluster.
type installation struct {
	*processRig               // processRig is the member that receives the console commands.
	members     []*processRig // members includes that member.
	stores      []walStore    // stores has the WAL store of each member.
}

type walStore struct {
	dir  string
	port int
}

// TestLastReleaseData upgrades an installation that has every kind of stored data, while pgbench writes through each
// member. The data must outlast the takeovers and a restart, and the new version must then fail over and recover.
func TestLastReleaseData(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	for name, members := range map[string][]string{"single": {"a"}, "fleet": {"a", "b", "c"}} {
		t.Run(name, func(t *testing.T) {
			in := installLastRelease(t, members)
			in.createPgbenchTables()
			in.storeData()
			before := in.storedData()

			committed := in.upgradeUnderLoad()
			in.expectRows(currentPrimary, committed)
			in.expectData("after the takeovers", before)
			in.restart()
			in.expectData("after a restart", before)
			in.failOverAndRecover(committed)
		})
	}
}

func installLastRelease(t *testing.T, names []string) *installation {
	released := releasedProgram(t)
	c := pgtest.Cluster(t, 2, pgtest.WithShape(pgtest.Managed()))
	_, billing := billingCluster(t)
	in := &installation{}
	sections := func(name string) string {
		store := walStore{filepath.Join(c.Dir(), "kept-"+name), pgtest.FreePort(t)}
		in.stores = append(in.stores, store)
		return billing + fmt.Sprintf("wal: {dir: %s, listen: '127.0.0.1:%d', synchronous: true}\n", store.dir, store.port)
	}
	if len(names) == 1 {
		p := &processRig{rig: &rig{T: t, cluster: c}, program: released}
		p.config = p.writeConfig(sections(names[0]))
		p.launch()
		in.members = append(in.members, p)
	} else {
		f := serveFleetWith(t, released, c, "local", sections, names...)
		f.awaitHealthy()
		for _, name := range names {
			in.members = append(in.members, f.members[name])
		}
	}
	in.processRig = in.members[0]
	in.awaitStreaming()
	return in
}

// storeData makes pgherd save one of everything.
func (in *installation) storeData() {
	in.mustPSQL("pgpool", fmt.Sprint("PROMOTE NODE ", currentPrimary))
	in.awaitStreaming()
	in.mustPSQL("pgpool", "ALTER SYSTEM SET work_mem = '7MB'")
	in.mustPSQL("pgpool", "ALTER SYSTEM SET work_mem = '9MB'") // This saves the previous value.
	in.mustPSQL("pgpool", fmt.Sprint("DETACH NODE ", detachedStandby))
	in.mustPSQL("pgpool", "PAUSE FAILOVER")
	in.mustPSQL("bench", blockedQuery)
	id := strings.TrimSpace(in.mustPSQL("pgpool", "SELECT id FROM pool_statements WHERE query LIKE '%max(delta)%'"))
	in.mustPSQL("pgpool", "BLOCK STATEMENT '"+id+"' FOR '1h'")
	for _, store := range in.stores {
		in.must(in.createSlot(store))
	}
}

func (in *installation) createSlot(store walStore) error {
	conn, err := pgconn.Connect(in.Context(), fmt.Sprintf("host=127.0.0.1 port=%d user=bench password=bench replication=true", store.port))
	if err != nil {
		return err
	}
	defer conn.Close(in.Context())
	return conn.Exec(in.Context(), "CREATE_REPLICATION_SLOT kept PHYSICAL RESERVE_WAL").Close()
}

// storedData returns the lines that show each kind of stored data on each member.
func (in *installation) storedData() map[string][]string {
	queries := map[string]string{
		"node states":      "SELECT node_id, status, role FROM pool_nodes",
		"failover history": "SELECT epoch, kind, from_node, to_node, since, end_lsn, lossless FROM pool_failover",
		"events":           "SELECT at, node_id, kind, event FROM pool_events",
		"rules":            "SELECT id, action, created, expires FROM pool_rules",
		"clusters":         "SELECT name, managed, nodes, primary_node, databases FROM pool_clusters",
	}
	data := map[string][]string{}
	for i, p := range in.members {
		for kind, query := range queries {
			data[fmt.Sprintf("%s of member %d", kind, i)] = slices.Collect(strings.Lines(p.mustPSQL("pgpool", query)))
		}
		segments, err := filepath.Glob(filepath.Join(in.stores[i].dir, strings.Repeat("[0-9A-F]", 24)))
		in.must(err)
		data[fmt.Sprint("WAL segments of member ", i)] = segments
		// Only a member that has led the fleet has this file.
		if text, err := os.ReadFile(filepath.Join(p.state, "nodes", "parameters.json")); err == nil && strings.Contains(string(text), "7MB") {
			data["past parameters"] = append(data["past parameters"], p.state)
		}
	}
	return data
}

// expectData checks that every line of before is still there, and that the data is in effect.
func (in *installation) expectData(when string, before map[string][]string) {
	in.mustPSQL("pgpool", fmt.Sprintf("ALTER SYSTEM SET application_name = '%s'", when)) // The next command rewrites parameters.json.
	in.mustPSQL("pgpool", "ALTER SYSTEM RESET application_name")
	if len(before["past parameters"]) == 0 {
		in.Error("the last release has saved no past parameters")
	}
	now := in.storedData()
	for _, kind := range slices.Sorted(maps.Keys(before)) {
		if len(before[kind]) == 0 {
			in.Errorf("the last release has saved no %s", kind)
		}
		for _, line := range before[kind] {
			if !slices.Contains(now[kind], line) {
				in.Errorf("%s, the %s lack %q: %q", when, kind, line, now[kind])
			}
		}
	}
	for i, p := range in.members {
		_, err := p.client().Exec(in.Context(), blockedQuery)
		wantError(in.T, err, "55000")
		_, err = p.poll("PAUSE FAILOVER")
		wantError(in.T, err, "failover is already paused")
		wantError(in.T, in.createSlot(in.stores[i]), "already exists")
		wantValue(in.T, p.connectToBilling(), "SELECT to_regclass('pgbench_history') IS NULL", true)
	}
}

// upgradeUnderLoad replaces one process after another, and returns the number of transactions that pgbench committed.
func (in *installation) upgradeUnderLoad() (committed int) {
	var loads []*pgbench
	for _, p := range in.members {
		loads = append(loads, p.runPgbench("-c", "4", "-R", "100", "-M", "prepared"))
	}
	in.awaitCommits()
	for _, p := range in.members {
		old := *p
		p.program, p.flags = program(in.T), []string{"--takeover"}
		p.launch()
		if code := old.awaitExit(); code != 0 {
			in.Errorf("the old process exited with status %d", code)
		}
		in.awaitMembers()
		in.awaitCommits()
	}
	for _, load := range loads {
		committed += load.end()
	}
	return committed
}

func (in *installation) awaitMembers() {
	for _, p := range in.members {
		p.awaitAnswer("SELECT count(*) FROM pool_nodes WHERE status = 'up'", "2")
		p.awaitAnswer("SELECT count(*) FROM pool_clusters WHERE primary_node IS NOT NULL", "2")
		if len(in.members) > 1 {
			p.awaitAnswer("SELECT count(*) FROM pool_fleet WHERE reachable AND behind = 0", fmt.Sprint(len(in.members)))
		}
	}
}

func (in *installation) awaitCommits() {
	goal := in.countRows(currentPrimary) + 200
	pgtest.Await(in, time.Minute, "pgbench to commit", func() bool { return in.countRows(currentPrimary) >= goal })
}

func (in *installation) countRows(id cluster.NodeID) (rows int) {
	in.must(in.queryNode(id, "SELECT count(*) FROM pgbench_history", &rows))
	return rows
}

func (in *installation) expectRows(id cluster.NodeID, committed int) {
	in.Helper()
	if rows := in.countRows(id); rows != committed {
		in.Errorf("node %d has %d rows for %d commits", id, rows, committed)
	}
}

// restart stops all members before it starts them, so that they know only what is on disk.
func (in *installation) restart() {
	for _, p := range in.members {
		p.signal(syscall.SIGTERM)
		p.awaitExit()
	}
	for _, p := range in.members {
		p.launch()
	}
	in.awaitMembers()
}

func (in *installation) failOverAndRecover(committed int) {
	in.mustPSQL("pgpool", "RESUME FAILOVER")
	in.awaitFailoverPossible()
	in.cluster.Kill(currentPrimary)
	in.awaitAnswer("SELECT node_id FROM pool_nodes WHERE role = 'primary' AND status = 'up'", fmt.Sprint(formerPrimary))
	in.awaitFailoverEnd()
	in.expectRows(formerPrimary, committed)

	in.mustPSQL("pgpool", fmt.Sprint("RECOVER NODE ", currentPrimary))
	in.mustPSQL("pgpool", fmt.Sprint("RECOVER NODE ", detachedStandby))
	in.awaitStreaming()
	for _, p := range in.members {
		p.mustPSQL("bench", "INSERT INTO pgbench_history DEFAULT VALUES")
	}
	for _, id := range []cluster.NodeID{currentPrimary, detachedStandby} {
		in.cluster.AwaitCaughtUp(formerPrimary, id)
		in.expectRows(id, committed+len(in.members))
	}
}
