package failover

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config/sections"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestExamine checks that Examine finds problems that would otherwise only appear in a failover, and
// finds nothing in a healthy cluster.
func TestExamine(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	finds := func(what string) {
		t.Helper()
		pgtest.Await(t, 30*time.Second, "finding "+what, func() bool {
			var all []string
			for _, c := range r.engine.Examine(t.Context()) {
				all = append(all, c.Problem)
			}
			return what == "" && len(all) == 0 || what != "" && strings.Contains(strings.Join(all, "\n"), what)
		})
	}
	finds("")

	r.pg.Exec(0, "SELECT pg_create_physical_replication_slot('forgotten', true)")
	for range 3 {
		r.pg.Exec(0, "CREATE TABLE IF NOT EXISTS filler AS SELECT 1")
		r.pg.Exec(0, "SELECT pg_switch_wal()")
		r.pg.Exec(0, "DROP TABLE filler")
	}
	finds("retaining WAL: forgotten")
	r.pg.Exec(0, "SELECT pg_drop_replication_slot('forgotten')")
	finds("")

	for id, problem := range map[cluster.NodeID]string{0: "could not log in to node 0", 1: "node 0 could not stream from this node"} {
		var hba string
		if err := r.pg.Conn(id).QueryRow(t.Context(), "SHOW hba_file").Scan(&hba); err != nil {
			t.Fatal(err)
		}
		nodeHost := r.pg.Instance(id).Host()
		before, err := nodeHost.ReadFile(filepath.Clean(hba))
		if err != nil {
			t.Fatal(err)
		}
		write := func(text string) {
			t.Helper()
			if err := nodeHost.WriteFile(hba, []byte(text), os.FileMode(0o600)); err != nil {
				t.Fatal(err)
			}
			r.pg.Reload(id)
		}
		write("host replication all all reject\n" + string(before))
		finds(problem)
		write(string(before))
		finds("")
	}

	nodeHost := r.pg.Instance(1).Host()
	secret := filepath.Join(r.pg.Instance(1).DataDirectory(), "base", "copy")
	if err := nodeHost.WriteFile(secret, nil, os.FileMode(0o200)); err != nil {
		t.Fatal(err)
	}
	finds("cannot access base/copy")
	if err := nodeHost.RemoveAll(secret); err != nil {
		t.Fatal(err)
	}
	finds("")

	patroni, err := pgx.Connect(t.Context(), r.pg.Nodes()[1].Conninfo(r.pg.Credentials()).With("dbname", "postgres").With("application_name", "Patroni heartbeat").String())
	if err != nil {
		t.Fatal(err)
	}
	finds("Patroni also manages this node")
	if err := patroni.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	finds("")

	r.noHostAccess.Store(true)
	finds("PROMOTE and RECOVER will fail: no programs")
	r.noHostAccess.Store(false)

	r.pg.Exec(0, "CREATE ROLE watcher LOGIN PASSWORD 'watches' IN ROLE pg_monitor, pg_signal_backend")
	primary := r.topology.Current().Nodes[0]
	primary.Access = cluster.AccessNone
	x := Examination{Nodes: []cluster.NodeState{primary}, Monitor: r.pg.Credentials()}
	x.Monitor.User, x.Monitor.Password = "watcher", "watches"
	if found := x.Run(t.Context()); len(found) != 1 || !strings.Contains(found[0].Problem, "superusers have sessions that "+
		`"watcher" cannot terminate: bench`) || !found[0].Minor {
		t.Errorf("a primary that can't be demoted: %v", found)
	}

	r.pg.Exec(0, "ALTER ROLE bench PASSWORD 'another'")
	finds(`could not open a new connection as "bench"`)
}

// TestReplicationRefusalOfAnotherHost checks that pg_hba.conf's refusal of pgherd's host proves nothing about a
// node on another host.
func TestReplicationRefusalOfAnotherHost(t *testing.T) {
	t.Parallel()
	const refusal = `no pg_hba.conf entry for replication connection from host "10.0.0.10", user "replicator", no encryption`
	for host, want := range map[string]bool{"10.0.0.10": true, "10.0.0.1": false} {
		if got := namesHost(t.Context(), refusal, host); got != want {
			t.Errorf("%s: got %v", host, got)
		}
	}
}

// TestExamineClocks checks that clock skew is reported, because a read with now() on a standby may miss
// what was just written.
func TestExamineClocks(t *testing.T) {
	t.Parallel()
	nodes := []cluster.NodeState{{Role: cluster.Primary}, {Node: cluster.Node{ID: 1}, Role: cluster.Standby}}
	for standby, want := range map[clockOffset]string{
		{-time.Hour, -time.Hour}:              "1h0m0s behind that of node 0",
		{time.Hour, time.Hour}:                "1h0m0s ahead of that of node 0",
		{-10 * time.Second, 10 * time.Second}: "", // A slow answer proves nothing.
	} {
		x := Examination{Nodes: nodes, clocks: map[cluster.NodeID]clockOffset{0: {}, 1: standby}}
		x.compareClocks()
		if want == "" && len(x.found) > 0 || want != "" && (len(x.found) != 1 || x.found[0].Node != 1 || !strings.Contains(x.found[0].Problem, want)) {
			t.Errorf("%+v: found %v, want %q", standby, x.found, want)
		}
	}
}

// TestExamineCopiedSlots checks that a standby's synchronized copies of the primary's slots are not
// reported as unused, because they cannot be dropped there. Such copies exist only from PostgreSQL 17
// on, so the test imitates them by shadowing pg_get_replication_slots.
func TestExamineCopiedSlots(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, 1)
	warned := func() bool {
		return slices.ContainsFunc(r.engine.Examine(t.Context()), func(c report.Finding) bool {
			return c.Node == 1 && strings.Contains(c.Problem, "retaining WAL: copy")
		})
	}
	r.pg.Exec(1, "SELECT pg_create_physical_replication_slot('copy', true)")
	for range 3 {
		r.pg.Exec(0, "SELECT pg_logical_emit_message(false, 'filler', '')")
		r.pg.Exec(0, "SELECT pg_switch_wal()")
	}
	pgtest.Await(t, 30*time.Second, "the warning", warned)
	r.pg.Exec(0, "CREATE SCHEMA copied")
	r.pg.Exec(0, `CREATE VIEW copied.slots AS SELECT slot_name, slot_type, temporary, active, active_pid, restart_lsn, wal_status, true AS synced
		FROM pg_catalog.pg_get_replication_slots()`)
	r.pg.Exec(0, "CREATE FUNCTION copied.pg_get_replication_slots() RETURNS SETOF copied.slots LANGUAGE sql AS 'SELECT * FROM copied.slots'")
	r.pg.AwaitCaughtUp(0, 1)
	conn := r.pg.Conn(1)
	if _, err := conn.Exec(t.Context(), "SET search_path = copied, pg_catalog"); err != nil {
		t.Fatal(err)
	}
	var x Examination
	if err := x.checkSlots(t.Context(), conn, *r.topology.Current().At(1)); err != nil || len(x.found) > 0 {
		t.Errorf("found %v, error %v", x.found, err)
	}
}

// TestExamineSynchronizedSlots checks that Examine warns if synchronized_standby_slots is set on the
// primary but not on a standby.
func TestExamineSynchronizedSlots(t *testing.T) {
	t.Parallel()
	nodes := []cluster.NodeState{{Role: cluster.Primary}, {Node: cluster.Node{ID: 1}, Role: cluster.Standby}}
	for _, c := range []struct {
		primary, standby string
		want             int
	}{{"pgherd_1", "", 1}, {"pgherd_1", "pgherd_0", 0}, {"", "", 0}, {"", "pgherd_0", 0}} {
		x := Examination{Nodes: nodes, nodeSlots: map[cluster.NodeID][]cluster.Slot{0: nil, 1: nil},
			syncSlots: map[cluster.NodeID]string{0: c.primary, 1: c.standby}}
		x.checkLogicalSlots()
		if len(x.found) != c.want {
			t.Errorf("%+v: found %v", c, x.found)
		}
	}
}

// concernsOf runs an examination, and returns one line for each concern.
func concernsOf(t *testing.T, x *Examination) (text string) {
	for _, c := range x.Run(t.Context()) {
		text += c.Node.Label() + ": " + c.Problem + "\n"
	}
	return text
}

// TestExamineWithoutFailover checks that a followed cluster and a single server are examined too, and that
// a node that accepts a connection but does not answer hides no problem of the others.
func TestExamineWithoutFailover(t *testing.T) {
	t.Parallel()
	pg := pgtest.Cluster(t, 0)
	pg.Exec(0, "SELECT pg_create_physical_replication_slot(name, true) FROM unnest('{forgotten, pgherd_retain}'::name[]) AS name")
	for range 3 {
		pg.Exec(0, "SELECT pg_logical_emit_message(false, 'filler', '')")
		pg.Exec(0, "SELECT pg_switch_wal()")
	}
	nodes := []cluster.NodeState{{Node: pg.Nodes()[0], PGUp: true, Role: cluster.Primary}}
	const slot = "node 0: unused replication slots are retaining WAL: forgotten\n"
	if got := concernsOf(t, NewExamination(decide.Config{Monitor: pg.Credentials()}, nodes, func(id cluster.NodeID) (Instance, error) { return pg.Instance(id), nil })); got != slot {
		t.Errorf("a single server: %s", got)
	}

	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	nodes = append(nodes, cluster.NodeState{Node: cluster.Node{ID: 1, Host: "127.0.0.1", Port: silent.Addr().(*net.TCPAddr).Port}, PGUp: true, Role: cluster.Standby})
	pgtest.Await(t, time.Minute, "the slot and the unchecked node", func() bool {
		x := NewExamination(decide.Config{Monitor: pg.Credentials(), Failover: sections.Failover{By: sections.FailoverByOthers}}, nodes, nil)
		x.timeout = 2 * time.Second
		return concernsOf(t, x) == strings.Replace(slot, "forgotten", "forgotten, pgherd_retain", 1)+
			"node 1: slots and settings: not checked, because the node did not answer in time\n"
	})
}

// TestExamineRewindAndFeedback checks the warnings about settings that PostgreSQL has off by default.
func TestExamineRewindAndFeedback(t *testing.T) {
	t.Parallel()
	pg := pgtest.Cluster(t, 1, pgtest.WithSetting("wal_log_hints", "off"), pgtest.WithSetting("hot_standby_feedback", "off"),
		pgtest.WithSetting("max_standby_streaming_delay", "0"))
	nodes := []cluster.NodeState{{Node: pg.Nodes()[0], PGUp: true, Role: cluster.Primary}, {Node: pg.Nodes()[1], PGUp: true, Role: cluster.Standby}}
	nodes[0].Access, nodes[1].Access, nodes[1].Weight = cluster.AccessLocal, cluster.AccessNone, 1
	examine := func(c decide.Config) string {
		c.Monitor = pg.Credentials()
		return concernsOf(t, NewExamination(c, nodes, func(id cluster.NodeID) (Instance, error) { return pg.Instance(id), nil }))
	}
	var checksums bool
	if err := pg.Conn(0).QueryRow(t.Context(), "SELECT current_setting('data_checksums') <> 'off'").Scan(&checksums); err != nil {
		t.Fatal(err)
	}
	got := examine(decide.Config{Failover: sections.Failover{AutoRecover: sections.AutoRecoverRewind}, ReadsOnStandbys: true})
	if strings.Contains(got, "neither data checksums nor wal_log_hints") == checksums || !strings.Contains(got, "node 1: auto_recover: rewind cannot work") ||
		!strings.Contains(got, "node 1: the standby serves reads with hot_standby_feedback off") {
		t.Errorf("checksums %v: %s", checksums, got)
	}
	if got := examine(decide.Config{}); strings.Contains(got, "hot_standby_feedback") || strings.Contains(got, "rewind") {
		t.Errorf("without reads on standbys and auto_recover: %s", got)
	}
	pg.Exec(1, "ALTER SYSTEM SET hot_standby_feedback = on")
	pg.Reload(1)
	pgtest.Await(t, time.Minute, "the end of the warning", func() bool {
		return !strings.Contains(examine(decide.Config{ReadsOnStandbys: true}), "hot_standby_feedback")
	})
}
