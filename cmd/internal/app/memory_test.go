package app

import "testing"

// TestBurstOfAllocations checks that memory is released once after a burst, but not during the burst or
// for a steady trickle of allocations.
func TestBurstOfAllocations(t *testing.T) {
	t.Parallel()
	const mb = 1 << 20
	var b burstDetector
	total := uint64(0)
	for i, c := range []struct {
		allocated uint64 // allocated is the number of bytes since the previous sample.
		over      bool
	}{{5 * mb, false}, {0, false}, {20 * mb, false}, {30 * mb, false}, {mb / 2, true}, {0, false}, {15 * mb, false}, {mb / 2, false}, {mb / 2, true}} {
		total += c.allocated
		if over := b.ended(total, 0); over != c.over {
			t.Errorf("sample %d, %d MB in total: ended is %v", i, total/mb, over)
		}
	}
}

func TestGCPercent(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		live, cached int64
		want         int
	}{{0, 0, 50}, {100, 0, 50}, {100, 50, 30}, {100, 100, 10}, {100, 200, 10}} {
		if got := gcPercent(c.live, c.cached); got != c.want {
			t.Errorf("%d bytes, of which %d are cached: got %d, want %d", c.live, c.cached, got, c.want)
		}
	}
}

// TestBurstOfClients checks that memory is released once when half of a large number of clients have
// disconnected.
func TestBurstOfClients(t *testing.T) {
	t.Parallel()
	var b burstDetector
	for i, c := range []struct {
		clients int
		over    bool
	}{{900, false}, {0, false}, {10000, false}, {6000, false}, {5000, true}, {5000, false}, {0, true}, {0, false}} {
		if over := b.ended(0, c.clients); over != c.over {
			t.Errorf("sample %d, %d clients: ended is %v", i, c.clients, over)
		}
	}
}
