package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestFleetBlip checks that transactions survive when the network between all members fails for longer than a
// lease, whether they are idle or commit in the meantime.
func TestFleetBlip(t *testing.T) {
	pgtest.Long(t)
	f, l := startOnLAN(t, 1, []string{"a", "b", "c"}, "")
	f.cluster.Exec(0, "CREATE TABLE written (member text)")
	f.awaitHealthy()
	f.testGlobalConsistency()
	f.testCancelForwarding()
	var idle, committing []*pgx.Conn
	for _, name := range f.names {
		p := f.members[name]
		idle, committing = append(idle, p.open("bench", "")), append(committing, p.open("bench", ""))
		p.exec(idle[len(idle)-1], "BEGIN; INSERT INTO written VALUES ('idle')")
		p.exec(committing[len(idle)-1], "BEGIN; INSERT INTO written VALUES ('committing')")
	}
	l.cut("a", "b", "c")
	l.cut("b", "c")
	committed := make(chan error, len(f.names))
	for i, name := range f.names {
		f.await(name+" to hold its traffic", func() bool {
			out, _ := f.members[name].psql("pgpool", "SELECT count(*) FROM pool_nodes WHERE role = 'primary'")
			return strings.TrimSpace(out) == "0"
		})
		go func() { _, err := committing[i].Exec(t.Context(), "COMMIT"); committed <- err }()
	}
	if rows := f.writtenRows(0); len(rows) > 0 {
		t.Errorf("members without a lease have committed %q", rows)
	}
	l.heal()
	for i, name := range f.names {
		if err := <-committed; err != nil {
			t.Errorf("a COMMIT during the blip: %v", err)
		}
		f.members[name].exec(idle[i], "COMMIT")
	}
	if rows := f.writtenRows(0); len(rows) != 2*len(f.names) {
		t.Errorf("the table has the rows %q", rows)
	}
}

// TestFleetCut checks that the other members keep accepting writes when the leader is cut off from the
// members, from the nodes, from both, or in one direction.
func TestFleetCut(t *testing.T) {
	pgtest.Long(t)
	pgtest.Timed(t)
	f, l := startOnLAN(t, 1, []string{"a", "b", "c"}, "")
	f.cluster.Exec(0, "CREATE TABLE written (member text)")
	nodes := []string{"0", "1"}
	for _, x := range []struct {
		what string
		cut  func(lead string, others []string)
	}{
		{"the leader cut off from all", func(lead string, others []string) { l.cut(lead, append(others, nodes...)...) }},
		{"from the members", func(lead string, others []string) { l.cut(lead, others...) }},
		{"from the nodes", func(lead string, _ []string) { l.cut(lead, nodes...) }},
		{"from the primary", func(lead string, _ []string) { l.cut(lead, "0") }},
		{"the leader cannot send", func(lead string, others []string) {
			for _, o := range others {
				l.mute(lead, o)
			}
		}},
		{"the leader cannot receive", func(lead string, others []string) {
			for _, o := range others {
				l.mute(o, lead)
			}
		}},
	} {
		f.awaitHealthy()
		lead := f.leader()
		others := f.without(lead)
		pause, errs := f.writeDuring(x.what, others, func() {
			x.cut(lead, others)
			began := time.Now()
			f.awaitOtherLeader(lead, others[0])
			t.Logf("another leader after %v", time.Since(began).Round(time.Millisecond))
		})
		pgtest.Measured(t, x.what, pause, 10*time.Second)
		if len(errs) > 0 {
			t.Errorf("%s: clients got the errors %q", x.what, errs)
		}
		l.heal()
		f.awaitWriting()
	}
	f.testFullDisk(l)
}

// awaitOtherLeader waits until member reports a leader other than old.
func (f *fleetRig) awaitOtherLeader(old, member string) {
	f.Helper()
	f.await("another leader", func() bool {
		out, _ := f.members[member].psql("pgpool", "SELECT name FROM pool_fleet WHERE role = 'leader' AND reachable")
		name := strings.TrimSpace(out)
		return f.all[name] != nil && name != old
	})
}

// testGlobalConsistency checks that a read sees a write that another member has just acknowledged,
// although the standby lags.
func (f *fleetRig) testGlobalConsistency() {
	f.Helper()
	f.cluster.Exec(0, "CREATE TABLE noted AS SELECT 0 AS n")
	f.cluster.Exec(1, "ALTER SYSTEM SET recovery_min_apply_delay = '5ms'")
	f.cluster.Reload(1)
	var all []*pgx.Conn
	for _, name := range f.names {
		conn, err := f.members[name].connect(f.Context(), "bench", "options='-c pgherd.consistency=global'")
		if err != nil {
			f.Fatal(err)
		}
		defer conn.Close(f.Context())
		all = append(all, conn)
	}
	for n := 1; n <= 60; n++ {
		if _, err := all[n%3].Exec(f.Context(), "UPDATE noted SET n = $1", n); err != nil {
			f.Fatal(err)
		}
		for _, conn := range all {
			var got int
			if err := conn.QueryRow(f.Context(), "SELECT n FROM noted").Scan(&got); err != nil || got != n {
				f.Fatalf("a read shows %d after %d was acknowledged through another member; %v", got, n, err)
			}
		}
	}
	f.cluster.Exec(1, "ALTER SYSTEM RESET recovery_min_apply_delay")
	f.cluster.Reload(1)
	f.await("a read on the standby", func() bool {
		var got int
		if err := all[0].QueryRow(f.Context(), "SELECT n FROM noted").Scan(&got); err != nil || got != 60 {
			f.Fatalf("a read shows %d; %v", got, err)
		}
		out, _ := f.members[f.names[0]].psql("pgpool", "SELECT count(*) FROM pool_routes WHERE node_id = 1 AND count > 0")
		return strings.TrimSpace(out) != "0"
	})
}

// testFullDisk checks that a member with a full disk keeps serving, and votes again once space is
// freed.
func (f *fleetRig) testFullDisk(l *lan) {
	f.Helper()
	name := f.follower()
	p := f.members[name]
	dir := filepath.Join(p.state, "fleet")
	f.kill(name)
	<-p.ended
	saved := filepath.Join(f.TempDir(), "fleet")
	p.must(os.CopyFS(saved, os.DirFS(dir)))
	p.must(unix.Mount("tmpfs", dir, "tmpfs", 0, "size=4m"))
	f.Cleanup(func() { p.must(unix.Unmount(dir, unix.MNT_DETACH)) })
	p.must(os.CopyFS(dir, os.DirFS(saved)))
	l.launch(f, name)
	f.awaitHealthy()
	ballast := filepath.Join(dir, "ballast")
	if err := os.WriteFile(ballast, make([]byte, 8<<20), 0o600); err == nil {
		f.Error("the disk is not full")
	}
	lead := f.leader()
	others := f.without(lead)
	pause, errs := f.writeDuring("the leader changes while a member's disk is full", others, func() {
		l.cut(lead, "0", "1")
		f.await("a new term", func() bool {
			out, _ := f.members[others[0]].psql("pgpool", "SELECT name FROM pool_fleet WHERE role = 'leader' AND reachable")
			return strings.TrimSpace(out) != lead || strings.Contains(p.log.String(), "cannot take part in votes")
		})
	})
	pgtest.Measured(f, "a full disk", pause, 10*time.Second)
	if len(errs) > 0 {
		f.Errorf("a full disk: clients got the errors %q", errs)
	}
	l.heal()
	p.must(os.Remove(ballast))
	f.awaitHealthy()
}
