package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// lastRelease is the commit of the newest release, from which users upgrade to this code.
const lastRelease = "a11faeef417931f05e5ffd28216238f24549e76b"

// buildLastRelease builds that release from the Git history for the first test that needs it.
var buildLastRelease = sync.OnceValues(func() (string, error) {
	root, err := filepath.Abs("../..")
	if err != nil {
		return "", err
	}
	var stderr bytes.Buffer
	git := exec.Command("git", "-c", "safe.directory="+root, "archive", lastRelease) // The checkout may belong to another user.
	git.Dir, git.Stderr = root, &stderr
	archive, err := git.Output()
	if err != nil {
		return "", fmt.Errorf("could not read the last release (commit %.8s) from the Git history: %w: %s\n"+
			"In a shallow clone, run \"git fetch --unshallow\". Outside a Git checkout, clone the repository and run the test there",
			lastRelease, err, bytes.TrimSpace(stderr.Bytes()))
	}
	source, path := filepath.Join(programDir, "last-release"), filepath.Join(programDir, "pgherd-last-release")
	if err := os.Mkdir(source, 0o755); err != nil {
		return "", err
	}
	unpack := exec.Command("tar", "-x")
	unpack.Stdin = bytes.NewReader(archive)
	for _, cmd := range []*exec.Cmd{unpack, exec.Command("go", "build", "-buildvcs=false", "-trimpath", "-ldflags=-s", "-o", path, "./cmd/pgherd")} {
		cmd.Dir = source
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("could not build the last release: %s: %w\n%s", cmd.Args[0], err, out)
		}
	}
	return path, nil
})

// releasedProgram returns the path of the last release's executable.
func releasedProgram(t *testing.T) string {
	t.Helper()
	pgtest.SkipIfShort(t)
	path, err := buildLastRelease()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// TestLastReleaseTakeover checks that this code takes over from the last release. A client that moves keeps its
// session state, commands reach a client that stays, and the saved state is still in effect.
func TestLastReleaseTakeover(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	released := releasedProgram(t)
	p := newProcess(t, 1, clientTLS(t))
	p.program, p.flags = released, []string{"--takeover"}
	p.launch()
	p.awaitStreaming()
	p.cluster.Exec(0, "CREATE TABLE orders (n int)")
	moving, staying := p.open("bench", "sslmode=disable"), p.open("bench", "sslmode=require")
	p.exec(moving, "SET work_mem = '7MB'")
	p.exec(moving, "LISTEN news")
	_, err := moving.Prepare(t.Context(), "memory", "SELECT current_setting('work_mem')")
	p.must(err)
	p.exec(staying, "BEGIN; INSERT INTO orders VALUES (1)")
	p.mustPSQL("pgpool", "DETACH NODE 1")

	old := *p
	p.program = program(t)
	p.launch()
	p.exec(staying, "COMMIT")
	p.awaitAnswer("SELECT count(*) FROM clients WHERE database = 'bench'", "2")
	p.awaitAnswer("SELECT status FROM pool_nodes WHERE node_id = 1", "down")
	p.mustPSQL("pgpool", "ATTACH NODE 1")
	p.awaitStreaming()

	p.mustPSQL("pgpool", "PAUSE")
	inserted := inBackground(func() error { _, err := staying.Exec(t.Context(), "INSERT INTO orders VALUES (2)"); return err })
	p.awaitAnswer("SELECT count(*) FROM clients WHERE database = 'bench' AND state = 'waiting'", "1")
	p.mustPSQL("pgpool", "RESUME")
	p.must(<-inserted)
	p.mustPSQL("pgpool", "PROMOTE NODE 1")
	p.exec(staying, "INSERT INTO orders VALUES (3)")
	p.must(staying.Close(t.Context()))
	if code := old.awaitExit(); code != 0 {
		t.Errorf("the old process exited with status %d", code)
	}

	var memory string
	p.must(moving.QueryRow(t.Context(), "memory").Scan(&memory))
	if memory != "7MB" {
		t.Errorf("the prepared statement of the client that moved returned %q", memory)
	}
	var rows int
	p.must(moving.QueryRow(t.Context(), "SELECT count(*) FROM orders").Scan(&rows))
	if rows != 3 {
		t.Errorf("the client that moved sees %d of 3 rows", rows)
	}
	pgtest.Await(t, time.Minute, "a notification for the client that moved", func() bool {
		p.mustPSQL("bench", "NOTIFY news") // A notification is lost while the listening connection follows the switchover.
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := moving.WaitForNotification(ctx)
		return err == nil
	})
}

// TestLastReleaseFleet upgrades a fleet of the last release one member at a time, while clients write through the
// others. A follower of each version forwards commands to a leader of the other version.
func TestLastReleaseFleet(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	f := serveFleetWith(t, releasedProgram(t), pgtest.Cluster(t, 1), "local", func(string) string { return "" }, "a", "b", "c")
	f.cluster.Exec(0, "CREATE TABLE written (member text)")
	f.awaitHealthy()
	f.upgradeMember("a")
	f.forwardFrom("a", 1) // Only a is new.
	f.upgradeMember("b")
	f.forwardFrom("c", 0) // Only c is old.
	f.upgradeMember("c")
	f.expect("c", "SELECT string_agg(to_node::text, ',' ORDER BY epoch) FROM pool_failover", "1,0")
}

// upgradeMember restarts a member with this code.
func (f *fleetRig) upgradeMember(name string) {
	f.Helper()
	f.all[name].program = program(f.T)
	if _, errs := f.writeDuring("while "+name+" is upgraded", f.without(name), func() { f.restartMember(name) }); len(errs) > 0 {
		f.Errorf("%s was upgraded: clients got the errors %q", name, errs)
	}
}

func (f *fleetRig) restartMember(name string) {
	f.Helper()
	f.members[name].signal(syscall.SIGTERM)
	f.members[name].awaitExit()
	f.launch(name)
	f.awaitHealthy()
}

// forwardFrom makes a member a follower, and has it forward commands that end with a switchover to the standby.
func (f *fleetRig) forwardFrom(name string, standby int) {
	f.Helper()
	for f.leader() == name {
		f.restartMember(name) // A leader hands over the leadership when it shuts down.
	}
	f.expect(name, fmt.Sprintf("DETACH NODE %d", standby), "DETACH NODE")
	f.members[name].awaitAnswer(fmt.Sprintf("SELECT status FROM pool_nodes WHERE node_id = %d", standby), "down")
	if out, _ := f.members[name].psql("pgpool", fmt.Sprintf("PROMOTE NODE %d", standby)); !strings.Contains(out, "55000: cannot promote node") {
		f.Errorf("%s did not pass on the leader's error:\n%s", name, out)
	}
	f.expect(name, fmt.Sprintf("ATTACH NODE %d", standby), "ATTACH NODE")
	f.awaitHealthy()
	f.expect(name, fmt.Sprintf("PROMOTE NODE %d", standby), fmt.Sprintf("node %d is the primary in epoch", standby))
	f.awaitHealthy()
	f.expect(name, "SELECT to_node FROM pool_failover ORDER BY epoch DESC LIMIT 1", fmt.Sprint(standby))
	f.expect(name, "RECONNECT ON ALL MEMBERS", "RECONNECT")
}
