package nodehost

import (
	"context"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// slowLogin is a host whose first command takes longer than the search for programs may.
type slowLogin struct {
	host.Host
	login sync.Once
}

func (s *slowLogin) ReadFile(path string) ([]byte, error) {
	s.login.Do(func() { time.Sleep(searchTimeout + time.Second) })
	return s.Host.ReadFile(path)
}

// TestOpenAfterSlowLogin checks that only ssh.connect_timeout limits the login.
func TestOpenAfterSlowLogin(t *testing.T) {
	pgtest.Long(t)
	pg := pgtest.Cluster(t, 0)
	instances := NewInstances(nil, cluster.NewTopology(pg.Nodes(), time.Now()))
	entry := &instanceEntry{host: &slowLogin{Host: pg.Instance(0).Host()}}
	if err := instances.openNode(0, entry); err != nil || entry.instance == nil {
		t.Fatalf("the instance was not opened: %v", err)
	}
}

// TestOpenOnFailedDisk checks that a node whose disk has failed before its first use can be stopped, but not recovered.
func TestOpenOnFailedDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_ = os.Chown(dir, 65534, -1) // Only root needs that, and only root may do it.
	pgtest.FailReads(t, dir+"/PG_VERSION")
	pgtest.FailReads(t, dir+"/postmaster.pid")
	instances := NewInstances(New([]config.Node{{Access: config.AccessLocal, DataDirectory: dir}}),
		cluster.NewTopology([]cluster.Node{{Access: cluster.AccessLocal, DataDirectory: dir}}, time.Now()))
	i, err := instances.Get(0)
	if err == nil {
		err = i.Stop(t.Context(), host.Immediate)
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := i.Control(t.Context()); !host.IsDiskFailure(err) {
		t.Errorf("Control: %v", err)
	}
	if _, err := instances.Reopen(0); !host.IsDiskFailure(err) {
		t.Errorf("Reopen: %v", err)
	}
}

// customBuild is a host with the programs of PostgreSQL 18 in /custom, and a data directory in /primary.
type customBuild struct{ host.Host }

func (customBuild) Exists(path string) (bool, error) { return strings.HasPrefix(path, "/custom/"), nil }

func (customBuild) Run(context.Context, host.Command) ([]byte, error) {
	return []byte("postgres (PostgreSQL) 18.1"), nil
}

func (customBuild) ReadFile(path string) ([]byte, error) {
	return fstest.MapFS{
		"primary/PG_VERSION":      {Data: []byte("18")},
		"primary/postmaster.opts": {Data: []byte("/custom/postgres")},
	}.ReadFile(path[1:])
}

// TestOpenBeforePrimary checks that a node finds its programs where the primary has them, whichever is opened first.
func TestOpenBeforePrimary(t *testing.T) {
	t.Parallel()
	topology := cluster.NewTopology([]cluster.Node{{DataDirectory: "/primary"}, {ID: 1, DataDirectory: "/empty"}}, time.Now())
	now := topology.Current().Clone()
	now.Primary, now.Nodes[0].Major = 0, 18
	topology.Publish(now)
	instances := NewInstances(nil, topology)
	for id := range now.Nodes {
		instances.entries[id].Store(&instanceEntry{host: customBuild{}})
	}
	if i, err := instances.Reopen(1); err != nil || i.Binaries() != "/custom" {
		t.Errorf("the programs were not found in /custom: %v", err)
	}
}
