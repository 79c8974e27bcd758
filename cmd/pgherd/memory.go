package main

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/pgherd/pgherd/server"
)

// spareMemory keeps the process small until ctx is done. Most of what is in use are idle
// clients, of whom there may be many, and little garbage is made: it is collected when there is
// half as much of it as of what is in use, instead of as much, unless GOGC says otherwise. What
// a burst of logins or of statements leaves behind goes back to the system as soon as that is
// over, and so does the memory of many clients that have left.
func spareMemory(ctx context.Context, srv *server.Server) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(50)
	}
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	look := time.NewTicker(time.Second)
	defer look.Stop()
	for b := (burst{}); ; {
		select {
		case <-ctx.Done():
			return
		case <-look.C:
		}
		if metrics.Read(sample); b.over(sample[0].Value.Uint64(), srv.ClientCount()) && srv.Trim(ctx) == nil {
			debug.FreeOSMemory()
		}
	}
}

// burst is a time when much is allocated. A statement allocates nothing, unless more are under way
// than before.
type burst struct {
	seen  uint64 // bytes allocated since the start, at the last look
	spent uint64 // when a burst was last over
	most  int    // clients since then
}

const (
	burstSize   = 16 << 20 // bytes, from which on it is worth a collection
	quietRate   = 1 << 20  // bytes between two looks
	manyClients = 1000     // whose leaving is worth a collection, if they are half of all or more
)

// over reports whether a burst has ended, given the bytes allocated since the start, and the clients that there are.
func (b *burst) over(allocated uint64, clients int) bool {
	quiet := allocated-b.seen < quietRate
	b.seen, b.most = allocated, max(b.most, clients)
	left := b.most-clients >= max(manyClients, clients)
	if !quiet || allocated-b.spent < burstSize && !left {
		return false
	}
	b.spent, b.most = allocated, clients
	return true
}
