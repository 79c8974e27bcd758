package app

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/server"
)

// reclaimMemory keeps the process small until ctx ends.
//
// Most live memory belongs to idle clients, of which there may be many, and pgherd produces little
// garbage. The collector therefore runs when the heap has grown by 50% instead of 100%, unless GOGC is
// set. Memory is returned to the operating system as soon as a burst of logins or statements has ended,
// or many clients have disconnected.
func reclaimMemory(ctx context.Context, srv *server.Server) {
	tune := os.Getenv("GOGC") == ""
	if tune {
		debug.SetGCPercent(usualGCPercent)
	}
	sample, percent := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}, usualGCPercent
	var b burstDetector
	for range sleep.Every(ctx, time.Second) {
		metrics.Read(sample)
		if next := gcPercent(int64(sample[1].Value.Uint64()), srv.CacheMemory()); tune && next != percent {
			percent = next
			debug.SetGCPercent(percent)
		}
		if b.ended(sample[0].Value.Uint64(), srv.ClientCount()) && srv.Trim(ctx) == nil {
			debug.FreeOSMemory()
		}
	}
}

// These are by how much the heap may grow between two collections, in percent of the result cache's memory
// and of all other memory.
const cacheGCPercent, usualGCPercent = 10, 50

// gcPercent returns the value of GOGC for a live heap of which the result cache has the given bytes. A full
// cache keeps producing garbage, and the process should nevertheless stay near cache.size.
func gcPercent(live, cached int64) int {
	if live == 0 {
		return usualGCPercent
	}
	return usualGCPercent - int((usualGCPercent-cacheGCPercent)*min(cached, live)/live)
}

// burstDetector detects the end of a period of heavy allocation. Statements allocate only when more of
// them are in progress than before.
type burstDetector struct {
	lastAllocated   uint64 // lastAllocated is the total number of bytes allocated at the last sample.
	allocatedAtTrim uint64 // allocatedAtTrim is that total when the last burst ended.
	peakClients     int    // peakClients is the highest number of clients since the last burst ended.
}

// These are the thresholds of burstDetector.
const (
	burstSize   = 16 << 20 // Allocating this many bytes makes a collection worthwhile.
	quietRate   = 1 << 20  // The process is quiet if it allocates fewer bytes between two samples.
	manyClients = 1000     // Losing this many clients, and at least half of all, makes a collection worthwhile.
)

// ended reports whether a burst has just ended, given the total bytes allocated since startup and the
// current number of clients.
func (b *burstDetector) ended(allocated uint64, clients int) bool {
	quiet := allocated-b.lastAllocated < quietRate
	b.lastAllocated, b.peakClients = allocated, max(b.peakClients, clients)
	left := b.peakClients-clients >= max(manyClients, clients)
	if !quiet || (allocated-b.allocatedAtTrim < burstSize && !left) {
		return false
	}
	b.allocatedAtTrim, b.peakClients = allocated, clients
	return true
}
