package server

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/catalog"
)

// hangingReader gets no answer to its first read, as from a host that has lost power.
type hangingReader struct {
	catalog.Query
	hasHung atomic.Bool
	hanging chan context.Context
}

func (h *hangingReader) ReadCatalog(ctx context.Context, target catalog.Target,
	state *catalog.ReadState) (catalog.Reading, error) {
	if h.hasHung.Swap(true) {
		return h.Query.ReadCatalog(ctx, target, state)
	}
	h.hanging <- ctx
	<-ctx.Done()
	return catalog.Reading{}, ctx.Err()
}

// TestCatalogReadOnLostPrimary checks that a read of the catalog begins again when the primary is lost, and that it
// goes on when a standby is.
func TestCatalogReadOnLostPrimary(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1))
	r.cluster.Exec(0, "create table orders (n int)")
	reader := &hangingReader{Query: catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology},
		hanging: make(chan context.Context, 1)}
	r.reconfigure(func(c *rigConfig) { c.Catalogs = reader })
	r.catalog()
	read := <-reader.hanging

	r.changeTopology(func(s *cluster.Snapshot) { s.Nodes[1].Status = cluster.Down })
	if read.Err() != nil {
		t.Error("the loss of a standby has ended the read")
	}
	r.changeTopology(func(s *cluster.Snapshot) { s.Primary, s.Nodes[0].Status = cluster.NoNode, cluster.Down })
	if read.Err() == nil {
		t.Fatal("the read still waits for the lost primary")
	}
	r.publish(0)
	pgtest.Await(t, time.Minute, "the next read", func() bool { return r.catalog().RelationCount() > 0 })
}

// TestSlowCatalogWithoutPrimary lets the first catalog arrive while a statement waits for a primary. A read then runs on
// the standby, and a write that looks like one keeps waiting, and runs once.
func TestSlowCatalogWithoutPrimary(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), func(s *rigConfig) { s.Auth = config.AuthTrust })
	r.cluster.Exec(0, "create table orders (n int); "+
		"create function place() returns int language sql as 'insert into orders values (1) returning n'")
	r.awaitCaughtUp()
	slow := &slowReader{Query: catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}}
	slow.paused.Store(true)
	defer slow.paused.Store(false)
	r.reconfigure(func(c *rigConfig) { c.Catalogs = slow })
	reader, writer := r.raw("options", "-c pgherd.consistency=eventual"), r.raw()
	r.changeTopology(func(s *cluster.Snapshot) { s.Primary, s.Nodes[0].Status = cluster.NoNode, cluster.Down })

	for c, sql := range map[*rawClient]string{reader: "select count(*) from orders", writer: "select place()"} {
		c.send(mUnnamed(sql), mSync())
		r.awaitExchange(func(ex *exchange) bool {
			return ex.leasing.route.Reason == routing.NoPrimary && ex.ahead.routingInfo.first.ID() == idOf(sql)
		})
	}
	slow.paused.Store(false)
	reader.want(1, "1 2 D:0 C:SELECT_1 Z:I")
	r.publish(0)
	writer.want(1, "1 2 D:1 C:SELECT_1 Z:I")
	writer.do("delete from orders", "C:DELETE_1 Z:I")
}
