package admin

import (
	"context"
	"math"
	"net"
	"strings"
	"unicode/utf8"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/cluster"
)

// overviewWidth is the greatest width of pool_overview in psql's aligned format.
const overviewWidth = 79

type overviewRow struct {
	nodeRow
	address     string
	readPercent any
}

// poolOverview shows what an administrator asks first, in a table that fits a terminal.
func poolOverview(d Deps) view {
	v := view{name: "pool_overview", privilege: privilegeStats, help: "the nodes at a glance, in 80 columns"}
	columns := []column[overviewRow]{
		{"node", typeInt4, "Number of the node.", func(n *overviewRow) any { return int(n.ID) }},
		{"address", typeText, "Host and port. A host that does not fit is shortened; `pool_node_states` has it in " +
			"full.",
			func(n *overviewRow) any { return n.address }},
		{"role", typeText, "`primary`, `standby`, `former primary` or `unknown`.",
			func(n *overviewRow) any { return describeRole(n.snap, n.NodeState) }},
		{"state", typeText, "The node's [status](#node-statuses). Instead of `up`, it is `no answer` after a " +
			"failed health check, `avoided` if load balancing avoids the node, or else a standby's `state` in " +
			"`pg_stat_replication`, such as `streaming`, if it has one.",
			func(n *overviewRow) any { return n.state() }},
		{"lag_mb", typeDecimal(1), "Megabytes of WAL that a standby has yet to replay, or null if unknown.",
			func(n *overviewRow) any { return nullUnless(n.lagKnown, float64(n.lagBytes)/(1<<20)) }},
		{"read_pct", typeInt4, "The node's percentage of this instance's reads in the last 10 to 20 s, or null " +
			"without reads.",
			func(n *overviewRow) any { return n.readPercent }},
	}
	return withColumns(v, func(ctx context.Context) (rows []overviewRow, _ error) {
		nodes, err := nodeRows(d, func(n *nodeRow) { n.load = d.Counters.NodeLoad(n.ID) })(ctx)
		reads, total := recentReads(d, nodes)
		for i, n := range nodes {
			percent := int(math.Round(100 * mean(float64(reads[i]), total)))
			rows = append(rows, overviewRow{nodeRow: n, readPercent: nullUnless(total > 0, percent)})
		}
		room := overviewWidth - tableWidth(rows, columns) + len("address")
		for i := range rows {
			rows[i].address = shortAddress(rows[i].Address(), room)
		}
		return rows, err
	}, columns)
}

func (n *overviewRow) state() string {
	switch {
	case n.Status != cluster.Up:
	case n.Probed && !n.PGUp:
		return "no answer"
	case n.load.Avoided():
		return "avoided"
	case n.Role != cluster.Primary && n.ReplicationState != "":
		return n.ReplicationState
	}
	return n.Status.String()
}

// recentReads counts each node's reads since the last complete interval of pool_history began. Unlike pool_load, it
// includes the reads that need the primary.
func recentReads(d Deps, nodes []nodeRow) (reads []uint64, total uint64) {
	var before [cluster.MaxNodes]uint64
	if history := d.Traffic.History(); len(history) > 0 {
		copy(before[:], history[len(history)-1].ReadsBefore)
	}
	for _, n := range nodes {
		now := d.Counters.Selects(n.ID)
		count := now - min(now, before[n.ID])
		reads, total = append(reads, count), total+count
	}
	return reads, total
}

// tableWidth returns the width of the rows in psql's aligned format.
func tableWidth[R any](rows []R, columns []column[R]) (total int) {
	for _, c := range columns {
		width := len(c.name)
		for i := range rows {
			if value := livesql.NormalizeValue(c.value(&rows[i])); value != nil {
				width = max(width, len(livesql.AppendText(nil, value, livesql.Column(c.typ))))
			}
		}
		total += width + len(" | ")
	}
	return total - 1
}

// shortAddress shortens an address to width characters. It keeps what tells nodes apart: the port, the first label
// of a host name, and above all the end of that label, of an IP address or of a directory.
func shortAddress(address string, width int) string {
	if utf8.RuneCountInString(address) <= width {
		return address
	}
	host, port, err := net.SplitHostPort(address)
	label, _, hasDomain := strings.Cut(host, ".")
	if err == nil && hasDomain && net.ParseIP(host) == nil && !strings.Contains(host, "/") {
		address = label + "...:" + port
	}
	runes := []rune(address)
	if len(runes) <= width {
		return address
	}
	kept := width - len("...")
	return string(runes[:kept/4]) + "..." + string(runes[len(runes)-(kept-kept/4):])
}
