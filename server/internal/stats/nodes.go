package stats

import (
	"context"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// CountStatement counts a statement that is sent to a node. A multi-statement query counts as its first
// statement.
func (l *Loop) CountStatement(node cluster.NodeID, f *sqlparse.Facts) {
	n := &l.nodeStats[node]
	switch f.Kind {
	case sqlparse.Select:
		n.Selects++
	case sqlparse.Insert:
		n.Inserts++
	case sqlparse.Update:
		n.Updates++
	case sqlparse.Delete:
		n.Deletes++
	case sqlparse.DDL, sqlparse.Merge, sqlparse.CopyFrom, sqlparse.CopyTo, sqlparse.Call, sqlparse.Do, sqlparse.Unknown:
		n.DDL++ // Pgpool-II counts statements without a category of their own as DDL.
	case sqlparse.Empty:
	default:
		n.Others++
	}
}

// CountNodeError counts an error that a node has reported.
func (l *Loop) CountNodeError(node cluster.NodeID, e *wire.Error) {
	switch n := &l.nodeStats[node]; e.Severity {
	case "PANIC":
		n.Panics++
	case wire.SeverityFatal:
		n.Fatals++
	default:
		n.Errors++
	}
}

// CountRoute counts a lease on a node that routing chose for this need and reason.
func (l *Loop) CountRoute(node cluster.NodeID, need routing.Need, reason routing.Reason) {
	if need == routing.Read {
		l.collector.selects[node].Add(1)
	}
	l.routeCounts[node][reason].Add(1)
}

// Selects returns the number of reads sent to a node since startup.
func (coll *Collector) Selects(node cluster.NodeID) uint64 { return coll.selects[node].Load() }

// NodeStats returns the statement and error counts since startup, indexed by node ID.
func (coll *Collector) NodeStats(ctx context.Context) ([]report.NodeStats, error) {
	sum := make([]report.NodeStats, cluster.MaxNodes)
	err := coll.readLoops(ctx, func(w *Loop) {
		for i, done := range w.nodeStats {
			sum[i].Add(done)
		}
	})
	if err != nil {
		return nil, err // An event loop may still be adding to sum.
	}
	return sum, nil
}

// RouteCount is the number of leases routed to a node for one reason since startup.
type RouteCount struct {
	Node   cluster.NodeID
	Reason routing.Reason
	Count  uint64
}

// Routes returns the routing decisions by node and reason, omitting zero counts.
func (coll *Collector) Routes() (list []RouteCount) {
	for node := range cluster.MaxNodes {
		for reason := range routing.NumReasons {
			total := uint64(0)
			for _, w := range coll.loops {
				total += w.routeCounts[node][reason].Load()
			}
			if total > 0 {
				list = append(list, RouteCount{cluster.NodeID(node), reason, total})
			}
		}
	}
	return list
}

// RouteCounts returns the counts of Routes with the reasons as strings.
func (coll *Collector) RouteCounts() (list []report.Route) {
	for _, r := range coll.Routes() {
		list = append(list, report.Route{Node: int(r.Node), Reason: r.Reason.String(), Count: r.Count})
	}
	return list
}
