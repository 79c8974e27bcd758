package stats

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/routing"
)

// retryCounts counts the failed attempts of all event loops.
type retryCounts struct {
	mu     sync.Mutex // mu guards counts.
	counts map[retryKey]report.Retries
}

type retryKey struct {
	node  cluster.NodeID
	fault routing.Fault
}

// CountRetry counts the decision about a statement that has failed on a node.
func (l *Loop) CountRetry(node cluster.NodeID, fault routing.Fault, retried bool) {
	r, key := &l.collector.retries, retryKey{node, fault}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = map[retryKey]report.Retries{}
	}
	c := r.counts[key]
	c.Node, c.Reason = int(node), fault.String()
	if retried {
		c.Retried++
	} else {
		c.GivenUp++
	}
	r.counts[key] = c
}

// RetryCounts returns those counts since startup, ordered by node and reason.
func (coll *Collector) RetryCounts() []report.Retries {
	coll.retries.mu.Lock()
	defer coll.retries.mu.Unlock()
	return slices.SortedFunc(maps.Values(coll.retries.counts), func(a, b report.Retries) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Reason, b.Reason))
	})
}
