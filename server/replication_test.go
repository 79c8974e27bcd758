package server

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

// program runs one of PostgreSQL's own programs against the server.
func (r *rig) program(name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(r.Context(), filepath.Join(r.cluster.BinDir(), name), args...)
	cmd.Env = append(os.Environ(), "PGPASSWORD=bench")
	return cmd
}

func (r *rig) replicationDSN() string { return r.dsn("dbname=replication") }

// TestBaseBackup checks that a base backup taken through pgherd passes pg_verifybackup.
func TestBaseBackup(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.connect()
	mustExec(t, c, "create table t as select generate_series(1, 100000) as a")
	for _, method := range []string{"stream", "fetch"} {
		dir := filepath.Join(t.TempDir(), "backup")
		out, err := r.program("pg_basebackup", "-d", r.replicationDSN(), "-D", dir, "-X", method, "-c", "fast").CombinedOutput()
		if err != nil {
			t.Fatalf("pg_basebackup -X %s: %v\n%s", method, err, out)
		}
		if out, err := r.program("pg_verifybackup", dir).CombinedOutput(); err != nil {
			t.Errorf("pg_verifybackup: %v\n%s", err, out)
		}
	}
	await(t, func() bool { return r.server.clients.Load() == 1 })
}

// TestReceiveWAL checks that WAL and acknowledgements are relayed, and that the receiver is terminated
// cleanly when its node is no longer the primary.
func TestReceiveWAL(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.cluster.Exec(0, "select pg_create_physical_replication_slot('wal', true)")
	dir := t.TempDir()
	cmd := r.program("pg_receivewal", "-d", r.replicationDSN()+" application_name=archive", "-D", dir, "-S", "wal", "--synchronous", "--no-loop", "-v")
	var out strings.Builder
	cmd.Stderr = &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	watch := r.cluster.Conn(0)
	await(t, func() bool {
		return query[int](t, watch, "select count(*) from pg_stat_replication where application_name = 'archive' and state = 'streaming'") == 1
	})
	mustExec(t, r.connect(), "create table t as select generate_series(1, 1000) as a")
	goal := query[string](t, watch, "select pg_current_wal_flush_lsn()::text")
	await(t, func() bool {
		return query[bool](t, watch, "select coalesce(max(flush_lsn) >= $1::text::pg_lsn, false) from pg_stat_replication", goal)
	})
	r.publish(cluster.NoNode)
	if err := cmd.Wait(); err == nil || !strings.Contains(out.String(), "terminating connection due to administrator command") {
		t.Errorf("pg_receivewal ended with %v\n%s", err, &out)
	}
	await(t, func() bool { return query[int](t, watch, "select count(*) from pg_stat_replication") == 0 })
	files, _ := filepath.Glob(filepath.Join(dir, "0*"))
	if len(files) == 0 {
		t.Error("no WAL was received")
	}
}

// Ensure that logical decoding works: SQL and streaming on one connection.
func TestReceiveLogical(t *testing.T) {
	t.Parallel()
	r := newRigOn(t, pgtest.Cluster(t, 0, pgtest.WithSetting("wal_level", "logical")))
	c := r.connect()
	mustExec(t, c, "create table t (a int)")
	if out, err := r.program("pg_recvlogical", "-d", r.dsn(), "-S", "logical", "-P", "test_decoding", "--create-slot").CombinedOutput(); err != nil {
		t.Fatalf("create slot: %v\n%s", err, out)
	}
	mustExec(t, c, "insert into t select generate_series(1, 3000)")
	end := query[string](t, r.cluster.Conn(0), "select pg_current_wal_lsn()::text")
	out, err := r.program("pg_recvlogical", "-d", r.dsn(), "-S", "logical", "--start", "-f", "-", "-o", "skip-empty-xacts=1", "-E", end, "-n").CombinedOutput()
	if n := strings.Count(string(out), "INSERT: a[integer]:"); err != nil || n != 3000 {
		t.Errorf("%d changes, want 3000; %v\n%.500s", n, err, out)
	}
}

func TestReplicationCommands(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) { s.Pool.MaxClients = 2 })
	ctx := context.Background()
	c := r.replicate("database")
	results, err := c.Exec(ctx, "IDENTIFY_SYSTEM").ReadAll()
	if err != nil || len(results) != 1 || string(results[0].Rows[0][3]) != "bench" {
		t.Fatalf("got %v, %v", results, err)
	}
	canceled := make(chan error, 1)
	go func() {
		_, err := c.Exec(ctx, "select pg_sleep(60)").ReadAll()
		canceled <- err
	}()
	await(t, func() bool { return r.busyBackends("pg_sleep(60)") == 1 })
	if err := c.CancelRequest(ctx); err != nil {
		t.Error(err)
	}
	if err := <-canceled; code(err) != "57014" {
		t.Errorf("a canceled command: %v", err)
	}
	r.replicate("true")
	if _, err := pgconn.Connect(ctx, r.dsn("replication=true")); code(err) != "53300" {
		t.Errorf("third client: %v", err)
	}
}

// TestReplicationRefused checks that a refused replication client gets the server's error, and that the
// parameter replication is parsed as in PostgreSQL.
func TestReplicationRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.cluster.Exec(0, "create role plain login password 'bench'")
	for _, c := range []struct{ option, code string }{
		{"replication=true user=plain", "42501"},
		{"replication=1 password=wrong", "28P01"},
		{"replication=maybe", "22023"},
		{"replication=database dbname=nowhere", "3D000"},
	} {
		if _, err := pgconn.Connect(context.Background(), r.dsn(c.option)); code(err) != c.code {
			t.Errorf("%s: got %v, want %s", c.option, err, c.code)
		}
	}
	ordinary, err := pgconn.Connect(context.Background(), r.dsn("replication=off"))
	if err != nil {
		t.Fatal(err)
	}
	defer ordinary.Close(context.Background())
	if _, err := ordinary.Exec(context.Background(), "IDENTIFY_SYSTEM").ReadAll(); code(err) != "42601" {
		t.Errorf("replication=off: %v", err)
	}
	r.publish(cluster.NoNode)
	if _, err := pgconn.Connect(context.Background(), r.dsn("replication=true")); code(err) != "57P03" {
		t.Errorf("without a primary: %v", err)
	}
}

// Ensure that a shutdown waits for commands but not for streams.
func TestReplicationDrain(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.replicate("database")
	stream := r.replicate("true")
	position, err := stream.Exec(context.Background(), "IDENTIFY_SYSTEM").ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	start := "START_REPLICATION PHYSICAL " + string(position[0].Rows[0][2])
	if err := stream.Conn().SetDeadline(time.Now().Add(testTimeout)); err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Conn().Write(wire.AppendQuery(nil, start)); err != nil {
		t.Fatal(err)
	}
	streams := &rawClient{t: t, conn: stream.Conn(), params: map[string]string{}}
	if got := streams.next(); got != "W" {
		t.Fatalf("got %s", got)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
		defer cancel()
		r.server.Shutdown(ctx)
	}()
	await(t, r.server.draining.Load)
	if _, err := c.Exec(context.Background(), "select pg_sleep(0.2)").ReadAll(); err != nil {
		t.Errorf("a command during the drain: %v", err)
	}
	_ = c.Close(context.Background())
	if got := streams.until('E'); !strings.HasSuffix(got, "E:57P01") {
		t.Errorf("the stream ended with %s", got)
	}
	<-done
}

// TestReplicationAwaitsFirstChecks checks a login just after a restart, when the primary is not known yet.
func TestReplicationAwaitsFirstChecks(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) { s.Auth = config.AuthTrust })
	r.changeTopology(func(s *cluster.Snapshot) { s.Primary, s.Nodes[0].Status = cluster.NoNode, cluster.Waiting })
	result := make(chan error, 1)
	go func() {
		c, err := pgconn.Connect(t.Context(), r.dsn("replication=true"))
		if err == nil {
			err = c.Close(t.Context())
		}
		result <- err
	}()
	await(t, func() bool { return r.server.CountedClients() == 1 || len(result) > 0 })
	r.syncLoops()
	r.changeTopology(func(s *cluster.Snapshot) { s.Primary, s.Nodes[0].Status = 0, cluster.Up })
	if err := <-result; err != nil {
		t.Error(err)
	}
}

// TestLogicalClientLearnsOfCommits checks that reads must see what such a client has written or received.
func TestLogicalClientLearnsOfCommits(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withStandbys(1), withCluster(pgtest.WithSetting("wal_level", "logical")))
	r.cluster.Exec(0, "create table t (n int)")
	c, before := r.raw("replication", "database"), r.newestWrite()
	c.do("create publication changes for table t", "C:CREATE_PUBLICATION Z:I")
	if r.newestWrite() == before {
		t.Error("its SQL was not recorded as a write")
	}
	c.firstValue("CREATE_REPLICATION_SLOT s TEMPORARY LOGICAL pgoutput NOEXPORT_SNAPSHOT")
	c.send(mQuery("START_REPLICATION SLOT s LOGICAL 0/0 (proto_version '1', publication_names 'changes')"))
	c.until('W')
	awaitCopyData := func(kind byte) {
		for {
			_, body, err := c.frame()
			if err != nil {
				t.Fatal(err)
			}
			if body[0] == kind {
				return
			}
		}
	}
	before = r.newestWrite()
	c.send(mData("r" + strings.Repeat("\x00", 32) + "\x01")) // This status update asks for a keepalive.
	awaitCopyData('k')
	if r.newestWrite() != before {
		t.Error("a keepalive was recorded as a write")
	}
	r.cluster.Exec(0, "insert into t values (1)")
	awaitCopyData('w')
	if r.newestWrite() == before {
		t.Error("a change was not recorded as a write")
	}
}
