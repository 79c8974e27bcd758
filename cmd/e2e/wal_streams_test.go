package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// walClients runs PostgreSQL's own replication clients against the members' WAL stores.
type walClients struct {
	*walFleet
	feeder, other string              // feeder and other are members. Clients write through a third member.
	standby       *pgtest.TestCluster // standby streams from feeder.
	archive       string              // archive is the directory of pg_receivewal, which streams from feeder.
	last          string              // last is the last segment in archive that was compared.
	compared      int
}

// streamFaults lists the events that can happen while the clients stream.
var streamFaults = [...]struct {
	what string
	do   func(*walClients)
}{
	{"a switchover", func(s *walClients) {
		next := (int(s.awaitPrimary()) + 1) % len(s.cluster.Nodes())
		out, err := s.members[s.other].psql("pgpool", fmt.Sprint("PROMOTE NODE ", next))
		if err != nil { // The leader may have changed meanwhile.
			s.Log(out)
		}
	}},
	{"a lot of WAL", func(s *walClients) {
		s.cluster.Exec(s.awaitPrimary(), "DROP TABLE IF EXISTS bulk; CREATE TABLE bulk AS SELECT g, repeat(md5(g::text), 10) FROM generate_series(1, 100000) g")
	}},
	{"the primary dies", func(s *walClients) {
		old := s.awaitPrimary()
		s.cluster.Kill(old)
		pgtest.Await(s, 60*time.Second, "another primary", func() bool { p := s.primary(); return p != cluster.NoNode && p != old })
		s.recover(old, s.other)
	}},
	{"the upstream member is restarted", func(s *walClients) { s.restart(s.feeder, syscall.SIGTERM) }},
	{"the upstream member dies", func(s *walClients) { s.restart(s.feeder, syscall.SIGKILL) }},
}

// testStreaming checks that PostgreSQL's own programs keep streaming from the members through failures
// of the members and the primary. The clients are a standby, a second standby that is copied without
// WAL (pg_basebackup -X none) in each later round, and pg_receivewal, whose files must be identical to
// those of the members and the primary.
func (k *walFleet) testStreaming(length time.Duration) {
	k.Helper()
	s := &walClients{walFleet: k, feeder: "a", other: "b"}
	s.pgbench(k.Context(), "-i", "-q")
	var remove func()
	s.standby, remove = s.cluster.Copy(s.awaitPrimary(), s.conninfo(s.feeder, "standby"))
	defer remove()
	s.startReceivewal()
	rounds := k.repeat(length, s.round)
	k.Logf("%d rounds, %d segments are the same everywhere", rounds, s.compared)
}

func (s *walClients) round(number int) {
	s.Helper()
	event := streamFaults[0]
	if number > 0 {
		event = streamFaults[s.random.IntN(len(streamFaults))]
	}
	s.Logf("%s round %d: %s", time.Now().Format(time.TimeOnly), number, event.what)
	stop := s.startLoad()
	standbys := []*pgtest.TestCluster{s.standby}
	if number > 0 { // In the first round s.standby is itself a fresh copy.
		copied, remove := s.cluster.Copy(s.awaitPrimary(), s.conninfo(s.other, "copy"))
		defer remove()
		standbys = append(standbys, copied)
	}
	event.do(s)
	s.awaitHealthy()
	s.awaitWALStores()
	stop()
	primary := s.awaitPrimary()
	for _, standby := range standbys {
		s.cluster.AssertCopied(primary, standby)
	}
	s.compare(primary)
}

// conninfo returns the connection string for streaming from a member.
func (s *walClients) conninfo(member, name string) string {
	return fmt.Sprintf("host=127.0.0.1 port=%d user=bench password=bench application_name=%s", s.ports[member], name)
}

func (s *walClients) restart(member string, how syscall.Signal) {
	s.Helper()
	s.members[member].signal(how)
	<-s.members[member].ended
	s.launch(member)
}

func (s *walClients) pgbench(ctx context.Context, args ...string) {
	cmd := exec.CommandContext(ctx, filepath.Join(s.cluster.BinDir(), "pgbench"), append(args, s.members["c"].dsn("bench", ""))...)
	if out, err := cmd.CombinedOutput(); err != nil && ctx.Err() == nil {
		s.Logf("pgbench: %v: %s", err, bytes.TrimSpace(out))
	}
}

// startLoad runs 100 transactions per second until stop is called. It restarts pgbench, which exits
// when the outcome of a transaction is unknown.
func (s *walClients) startLoad() (stop func()) {
	ctx, cancel := context.WithCancel(s.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			s.pgbench(ctx, "-n", "-c", "3", "-R", "100", "-T", "3600")
		}
	}()
	return func() { cancel(); <-ended }
}

// startReceivewal runs pg_receivewal against the feeder until the test ends. The program reconnects by
// itself.
func (s *walClients) startReceivewal() {
	s.Helper()
	s.archive = s.TempDir()
	program := filepath.Join(s.cluster.BinDir(), "pg_receivewal")
	args := []string{"-D", s.archive, "-d", s.conninfo(s.feeder, "archive"), "-S", "archive"}
	if out, err := exec.Command(program, append(args, "--create-slot")...).CombinedOutput(); err != nil {
		s.Fatalf("pg_receivewal: %v: %s", err, out)
	}
	log := &logTail{}
	cmd := exec.Command(program, append(args, "--synchronous")...)
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		if err := cmd.Wait(); err != nil || s.Failed() {
			s.Errorf("pg_receivewal: %v: %s", err, log)
		}
	})
}

// compare switches to a new WAL segment and compares the segments that pg_receivewal has received since
// the last call.
func (s *walClients) compare(primary cluster.NodeID) {
	s.Helper()
	var last string
	if err := s.all[s.feeder].queryNode(primary, "SELECT pg_walfile_name(pg_switch_wal())", &last); err != nil {
		s.Fatal(err)
	}
	pgtest.Await(s, 30*time.Second, "pg_receivewal to have "+last, func() bool {
		_, err := os.Stat(filepath.Join(s.archive, last))
		return err == nil
	})
	files, err := os.ReadDir(s.archive)
	if err != nil {
		s.Fatal(err)
	}
	for _, f := range files {
		if name := f.Name(); !strings.Contains(name, ".") && name > s.last {
			s.compareSegment(name, primary)
		}
		if f.Name() < last { // pg_receivewal resumes after the last segment.
			_ = os.Remove(filepath.Join(s.archive, f.Name()))
		}
	}
}

func (s *walClients) compareSegment(name string, primary cluster.NodeID) {
	s.Helper()
	if s.last != "" && segmentNumber(name) > segmentNumber(s.last)+1 {
		s.Errorf("pg_receivewal has nothing between %s and %s", s.last, name)
	}
	s.last = name
	want, err := os.ReadFile(filepath.Join(s.archive, name))
	if err != nil {
		s.Fatal(err)
	}
	same := 0
	for _, file := range []string{s.storedSegmentPath("a", name), s.storedSegmentPath("b", name), s.storedSegmentPath("c", name), filepath.Join(s.cluster.Node(primary).DataDirectory, "pg_wal", name)} {
		got, err := os.ReadFile(file)
		if err != nil { // The segment was removed or has not arrived yet.
			continue
		}
		same++
		if !bytes.Equal(got, want) {
			s.Errorf("%s differs from the copy that pg_receivewal received", file)
		}
	}
	if same < 2 {
		s.Errorf("%s is in %d places only", name, same)
	}
	s.compared++
}

// segmentNumber returns the sequence number of a 16 MB segment.
func segmentNumber(name string) uint64 {
	high, _ := strconv.ParseUint(name[8:16], 16, 32)
	low, _ := strconv.ParseUint(name[16:], 16, 32)
	return high<<8 + low
}

func (s *walClients) storedSegmentPath(member, segment string) string {
	return filepath.Join(s.cluster.Dir(), "kept-"+member, segment)
}
