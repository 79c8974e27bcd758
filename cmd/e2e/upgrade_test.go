package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/pgversion"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// upgradeClient is a session with a setting and prepared statements that stays connected during an upgrade.
type upgradeClient struct {
	*testing.T
	conn *pgx.Conn
	rows int // rows counts the acknowledged inserts.
}

const createUpgradeTable = "CREATE TYPE mood AS ENUM ('good'); CREATE TABLE kept (who text, how mood)"

func (r *rig) newUpgradeClient(rows int) *upgradeClient {
	c := &upgradeClient{T: r.T, conn: r.client(), rows: rows}
	_, err := c.conn.Exec(r.Context(), "SET app.who = 'me'")
	r.must(err)
	return c
}

// beginWrite starts an insert, which may have to wait. finish waits for it, and checks what the session reads.
func (c *upgradeClient) beginWrite() (finish func()) {
	done := make(chan error, 1)
	go func() {
		_, err := c.conn.Exec(c.Context(), "INSERT INTO kept VALUES (current_setting('app.who'), $1)", "good")
		done <- err
	}()
	return func() {
		c.Helper()
		if err := <-done; err != nil {
			c.Fatalf("the write failed: %v", err)
		}
		c.rows++
		c.read()
	}
}

func (c *upgradeClient) read() {
	c.Helper()
	var rows int
	if err := c.conn.QueryRow(c.Context(), "SELECT count(*) FROM kept WHERE who = $1", "me").Scan(&rows); err != nil || rows != c.rows {
		c.Fatalf("read %d rows, want %d: %v", rows, c.rows, err)
	}
}

// wantRefusal checks that a console command fails with the given text.
func (r *rig) wantRefusal(command, text string) {
	r.Helper()
	if out, err := r.psql("pgpool", command); err == nil || !strings.Contains(out, text) {
		r.Fatalf("%s: want an error with %q, got %s", command, text, out)
	}
}

// startUpgrade waits until START UPGRADE has no obstacle, and runs it.
func (r *rig) startUpgrade() {
	r.Helper()
	pgtest.Await(r, 30*time.Second, "an upgrade to be possible", func() bool {
		out, err := r.psql("pgpool", "EXPLAIN START UPGRADE")
		return err == nil && !strings.Contains(out, "refused|")
	})
	r.mustPSQL("pgpool", "START UPGRADE")
}

// onHost runs a shell script in the cluster's directory, as the owner of the servers.
func (r *rig) onHost(format string, args ...any) {
	r.Helper()
	script := fmt.Sprintf("set -e; cd %s; ", r.cluster.Dir()) + fmt.Sprintf(format, args...)
	if out, err := r.cluster.Instance(0).Host().Run(context.Background(), host.Command{Path: "sh", Args: []string{"-c", script}}); err != nil {
		r.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// TestMajorUpgradeCanceled checks both ways back from an upgrade, and that a restart of pgherd resumes it.
func TestMajorUpgradeCanceled(t *testing.T) {
	pgtest.Variant(t) // See the step upgrade of TestFleetOperations.
	t.Parallel()
	p := newProcess(t, 1, "")
	p.cluster.Exec(0, createUpgradeTable)
	p.launch()
	p.awaitStreaming()
	p.wantRefusal("FINISH UPGRADE", "no major upgrade is in progress")
	c := p.newUpgradeClient(0)
	c.beginWrite()()
	p.startUpgrade()
	c.read()
	p.wantRefusal("PROMOTE NODE 1 FORCE", "a major upgrade is in progress")
	p.wantRefusal("FINISH UPGRADE FORCE", "node 0 does not answer")

	p.signal(syscall.SIGKILL)
	p.awaitExit()
	dir := p.cluster.Node(0).DataDirectory
	p.onHost(`echo '%s/postgres "-D" "%s" "-p" "1" "-c" "hba_file=/missing"' >%[2]s/postmaster.opts`, p.cluster.BinDir(), dir)
	p.launch()
	p.awaitLog("a major upgrade of node 0 is in progress")
	c = p.newUpgradeClient(c.rows)
	c.read()
	finish := c.beginWrite()
	if out := p.mustPSQL("pgpool", "CANCEL UPGRADE"); !strings.Contains(out, "node 0 is the primary again") {
		t.Fatal(out)
	}
	finish()

	p.startUpgrade()
	p.onHost("mv %s/global/pg_control %[1]s/global/pg_control.old", dir) // pg_upgrade --link does that.
	finish = c.beginWrite()
	p.mustPSQL("pgpool", "CANCEL UPGRADE")
	finish()
	if out := p.mustPSQL("pgpool", "SELECT node_id FROM pool_nodes WHERE role = 'primary'"); out != "1\n" || !strings.Contains(p.log.String(), "nothing is lost") {
		t.Errorf("the primary is node %s, or the promotion was not proven to be lossless", out)
	}
}

// TestMajorUpgradeInFleet checks that the members keep serving fresh reads, and that the next leader resumes
// the upgrade.
func TestMajorUpgradeInFleet(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	f := startFleet(t, 1, "local", "a", "b", "c")
	f.cluster.Exec(0, createUpgradeTable)
	f.awaitHealthy()
	leader, follower := f.leader(), f.members[f.follower()]
	c := follower.newUpgradeClient(0)
	_, err := c.conn.Exec(t.Context(), "SET pgherd.consistency = global")
	follower.must(err)
	c.beginWrite()()
	follower.startUpgrade()
	c.read()
	f.kill(leader)
	f.await("the next leader to resume the upgrade", func() bool {
		return f.query("SELECT count(*) FROM pool_fleet WHERE role = 'leader' AND name <> '"+leader+"'") == "1" &&
			f.query("SELECT count(*) FROM pool_failover WHERE phase = 'wait'") == "1"
	})
	c.read()
	finish := c.beginWrite()
	follower.mustPSQL("pgpool", "CANCEL UPGRADE")
	finish()
}

// laterPrograms returns the directory of a later major version's programs. scripts/setup.sh installs the default.
func laterPrograms(t *testing.T) string {
	t.Helper()
	const installed = 18
	bin := os.Getenv("PGHERD_TEST_NEW_BIN")
	switch major := pgtest.Major(t); {
	case bin != "":
	case major >= pgversion.Newest:
		t.Skip("pgherd supports no later version to upgrade to")
	case major >= installed:
		pgtest.Unavailable(t, "it needs the programs of a later major version; set PGHERD_TEST_NEW_BIN to their directory")
	default:
		bin = fmt.Sprintf("/usr/local/lib/pgherd-tests/postgresql-%d/bin", installed)
	}
	if _, err := os.Stat(filepath.Join(bin, "pg_upgrade")); err != nil {
		pgtest.Unavailable(t, "it needs the programs of a later major version; set PGHERD_TEST_NEW_BIN to their directory: %v", err)
	}
	return bin
}

// initdbLike returns a script that creates dir as the target for an upgrade of the cluster with the given control file.
func initdbLike(old host.Control, bin, dir string) string {
	checksums := "$(" + bin + "/initdb --help | grep -o -- --no-data-checksums || true)"
	if old.Checksums {
		checksums = "-k"
	}
	return fmt.Sprintf("rm -rf %s; echo bench >pw; %s/initdb -D %[1]s -U bench --pwfile pw -A trust -E UTF8 --locale C -N %[3]s", dir, bin, checksums)
}

// TestMajorUpgradeFinished upgrades to a later version, with another data directory and a synchronous WAL store.
func TestMajorUpgradeFinished(t *testing.T) {
	bin := laterPrograms(t)
	t.Parallel()
	r := &rig{T: t, cluster: pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Managed())), log: &logTail{}}
	r.cluster.Exec(0, createUpgradeTable)
	store := filepath.Join(r.cluster.Dir(), "store")
	r.file = r.writeConfig(fmt.Sprintf("wal: {dir: %s, listen: '127.0.0.1:%d', synchronous: true}\n", store, pgtest.FreePort(t)))
	r.serve(r.file)
	r.awaitWALStore(0)
	c, nonstandard := r.newUpgradeClient(0), r.client()
	r.exec(c.conn, "SET escape_string_warning = off") // PostgreSQL 19 has dropped this parameter, and 16 the next.
	if pgtest.Major(t) < 16 {
		r.exec(c.conn, "SET force_parallel_mode = off")
	}
	r.exec(nonstandard, "SET standard_conforming_strings = off")
	var oldParameters []string
	r.must(c.conn.QueryRow(t.Context(), "SELECT array_agg(lower(name)) FROM pg_settings WHERE context <> 'internal'").Scan(&oldParameters))
	c.beginWrite()()
	r.startUpgrade()

	old, upgraded := r.cluster.Node(0).DataDirectory, filepath.Join(r.cluster.Dir(), "upgraded")
	control, err := r.cluster.Instance(0).Control(t.Context())
	r.must(err)
	initdb := initdbLike(control, bin, "upgraded")
	start := fmt.Sprintf("cp %s/postgresql.conf upgraded; %s/pg_ctl -D %s -l upgraded.log -o '-p %d' start >/dev/null", old, bin, upgraded, r.cluster.Node(0).Port)
	stop := fmt.Sprintf("%s/pg_ctl -D upgraded -m immediate stop || true", bin)
	t.Cleanup(func() { r.onHost("%s", stop) })

	r.onHost("%s; %s; %s/createdb -h 127.0.0.1 -p %d -U bench bench", initdb, start, bin, r.cluster.Node(0).Port)
	r.wantRefusal("FINISH UPGRADE", "Set data_directory of node 0 to "+upgraded)
	text, err := os.ReadFile(r.file)
	r.must(err)
	r.write(r.file, strings.Replace(string(text), old+",", upgraded+",", 1))
	r.wantRefusal("FINISH UPGRADE", "table public.kept in database bench is missing or empty")

	r.onHost("echo 'local all all trust' >>%s/pg_hba.conf", old)
	r.onHost("%s; %s; PGPASSWORD=bench %s/pg_upgrade -b %s -B %[3]s -d %[5]s -D upgraded -U bench -N --link; %s", stop, initdb, bin, r.cluster.BinDir(), old, start)
	c.read()
	finish := c.beginWrite()
	r.mustPSQL("pgpool", "FINISH UPGRADE")
	finish()
	r.checkRefusedSettings(oldParameters, nonstandard)
	r.awaitWALStore(0)
	if aside, _ := filepath.Glob(filepath.Join(store, "before-upgrade-"+control.SystemIdentifier, "0000*")); len(aside) == 0 {
		t.Error("the WAL store has not kept the old cluster's files")
	}
	if out := r.mustPSQL("pgpool", "RECOVER NODE 1 REBUILD"); !strings.Contains(out, "the former data directory is kept") {
		t.Errorf("the old standby's directory was not kept: %s", out)
	}
	r.awaitStreaming()
	r.mustPSQL("pgpool", "PROMOTE NODE 1")
	c.beginWrite()()
	r.wantMajor(1, bin)
}

// checkRefusedSettings compares pgversion.RefusedSince with the upgraded primary. The session nonstandard has turned
// standard_conforming_strings off. If the new version refuses that, its statements must fail, not change their meaning.
func (r *rig) checkRefusedSettings(oldParameters []string, nonstandard *pgx.Conn) {
	r.Helper()
	var major int
	var missing []string
	r.must(r.client().QueryRow(r.Context(), "SELECT current_setting('server_version_num')::int / 10000, "+
		"array(SELECT name FROM unnest($1::text[]) name WHERE current_setting(name, true) IS NULL)", oldParameters).Scan(&major, &missing))
	isRefused := func(name, value string) bool {
		since := pgversion.RefusedSince(name, value)
		return since != 0 && since <= major
	}
	for _, name := range oldParameters {
		if debianOnly := name == "extension_destdir"; !debianOnly && isRefused(name, "") != slices.Contains(missing, name) {
			r.Errorf("pgversion.RefusedSince is wrong about %s in PostgreSQL %d", name, major)
		}
	}
	if _, err := nonstandard.Exec(r.Context(), "SELECT 1"); isRefused("standard_conforming_strings", "off") {
		r.wantSQLState(err, "0A000")
	} else {
		r.must(err)
	}
	r.exec(nonstandard, "RESET standard_conforming_strings")
	r.exec(nonstandard, "SELECT 1")
}

// wantMajor checks that a node runs the version of the programs in bin.
func (r *rig) wantMajor(id cluster.NodeID, bin string) {
	r.Helper()
	out, err := r.cluster.Instance(0).Host().Run(r.Context(), host.Command{Path: bin + "/postgres", Args: []string{"-V"}})
	r.must(err)
	if major := r.app.Topology().Current().At(id).Major; !strings.Contains(string(out), ") "+strconv.Itoa(major)) {
		r.Errorf("node %d runs PostgreSQL %d, want %s", id, major, out)
	}
}
