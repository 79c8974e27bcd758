package nodehost

import (
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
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
