// Package explain formats the output of EXPLAIN ROUTE.
package explain

import (
	"fmt"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// Query is the query to explain.
type Query struct {
	SQL   string
	Facts *sqlparse.Facts
	Need  routing.Need // Need is what the query needs by itself, in any session.
	Cause string       // Cause is the result of routing.Catalog.CauseOf.
}

// Lines says where routing would send a query now, and why. fixed is the route of a session that is tied
// to its server connection, or nil.
func Lines(q Query, in routing.Input, session routing.Session, fixed *routing.Route) []string {
	sql, f, topology := q.SQL, q.Facts, in.Topology
	route := routing.Decide(in, &session)
	candidates := routing.Candidates(in, session)
	if fixed != nil {
		route = *fixed
		routing.RestrictToNode(candidates, route.Node)
	}
	lines := []string{"Route: " + nodeName(topology, route.Node), "  Reason: " + route.Reason.String()}
	if route.WorthWaiting {
		lines = append(lines, "  Waits up to "+route.WaitLimit.Round(time.Millisecond).String()+" for a standby that is close behind")
	}
	lines = append(lines, statementLine(q, in.Need))
	if q.Cause != "" && in.Need == routing.Write && f.Kind == sqlparse.Select {
		lines = append(lines, "  Cause: "+q.Cause)
	}
	if f.Kind == sqlparse.Unknown {
		lines = append(lines, parserLines(sql)...)
	}
	if f.Hint.Kind != sqlparse.HintNone {
		lines = append(lines, "  Hint: "+hintText(topology, f.Hint))
	}
	lines = append(lines, objectLines(f)...)
	lines = append(lines, sessionLines(&session)...)
	for _, c := range candidates {
		lines = append(lines, candidateLine(topology, c, in.Standings.Of(c.Node)))
		if in.Standings == nil {
			continue
		}
		if why := in.Standings.Explain(c.Node, topology, in.CatchupWait, in.Now); why != "" {
			lines = append(lines, "  Load: "+why)
		}
	}
	return lines
}

// nodeName formats a node with its address and role.
func nodeName(topology *cluster.Topology, id cluster.NodeID) string {
	if id == cluster.NoNode {
		return "none"
	}
	n := &topology.Current().Nodes[id]
	return fmt.Sprintf("node %d (%s, %s)", id, n.Address(), n.Role)
}

// statementLine describes a statement that would be routed with this need.
func statementLine(q Query, need routing.Need) string {
	f, does := q.Facts, "reads"
	switch {
	case need == routing.Read && f.Kind == sqlparse.Begin:
		does = "is routed with the next statement"
	case need != routing.Read && q.Need == routing.Write:
		does = "needs the primary"
	}
	line := "Statement: " + f.Kind.String() + ", " + does
	if f.Traits != 0 {
		line += " (" + strings.ReplaceAll(f.Traits.String(), "+", ", ") + ")"
	}
	return line
}

// parserLines returns the parser's error for SQL that it cannot parse. The SQL may still be valid for a
// newer PostgreSQL, or for a fork with its own grammar.
func parserLines(sql string) []string {
	message, position := sqlparse.SyntaxError(sql)
	switch {
	case message == "":
		return nil
	case position > 0:
		message += fmt.Sprintf(", character %d", position)
	}
	return []string{"  Parser: " + message}
}

// hintText formats a routing hint, and says so if the hint names a node that does not exist.
func hintText(topology *cluster.Topology, h sqlparse.Hint) string {
	if h.Kind == sqlparse.HintNode && h.Node >= len(topology.Current().Nodes) {
		return h.String() + ", which does not exist"
	}
	return h.String()
}

// objectLines lists the tables and functions that a statement uses.
func objectLines(f *sqlparse.Facts) (lines []string) {
	if len(f.Tables) > 0 {
		lines = append(lines, "  Tables: "+tableNames(f.Tables))
	}
	if len(f.Functions) > 0 {
		lines = append(lines, "  Functions: "+functionNames(f.Functions))
	}
	return lines
}

func tableNames(tables []sqlparse.Table) string {
	names := make([]string, len(tables))
	for i, t := range tables {
		names[i] = qualified(t.Schema, t.Name)
		if t.Written {
			names[i] += " (written)"
		}
	}
	return strings.Join(names, ", ")
}

func functionNames(functions []sqlparse.Function) string {
	names := make([]string, len(functions))
	for i, f := range functions {
		names[i] = qualified(f.Schema, f.Name)
	}
	return strings.Join(names, ", ")
}

func qualified(schema, name string) string {
	if schema == "" {
		return name
	}
	return schema + "." + name
}

// sessionLines describes the session's routing settings and its consistency token.
func sessionLines(s *routing.Session) []string {
	lines := []string{"Session: consistency " + s.Consistency.String()}
	if s.Requested.Target != config.TargetAny {
		lines = append(lines, "  pgherd.route: "+s.Requested.String())
	}
	if p := s.Preference; p.Target != config.TargetAny {
		lines = append(lines, fmt.Sprintf("  Preference: %s (%v)", p, p.Ratio))
	}
	return append(lines, "  Token: "+tokenText(s))
}

func tokenText(s *routing.Session) string {
	switch {
	case s.Freshness.Pending():
		return "not known yet: waiting for the primary's WAL position after the session's last write or read there"
	case s.Freshness.Token().LSN == 0:
		return "none"
	}
	return fmt.Sprintf("%s of epoch %d", s.Freshness.Token().LSN, s.Freshness.Token().Epoch)
}

func candidateLine(topology *cluster.Topology, c routing.Candidate, standing routing.Standing) string {
	n := &topology.Current().Nodes[c.Node]
	line := fmt.Sprintf("Node %d (%s): %s", c.Node, n.Address(), c.Verdict)
	sample := topology.Position(c.Node).Load()
	switch c.Verdict {
	case routing.Avoided:
		return line + ", because " + standing.Trouble.String()
	case routing.OutOfService:
		line += fmt.Sprintf(", %s %s", n.Status, n.Role)
	case routing.NotCaughtUp, routing.CutOff, routing.ReplayPaused, routing.Stalled, routing.OverDelay, routing.Eligible:
		line += ", " + replayProgress(sample)
	}
	if c.Behind > 0 {
		line += fmt.Sprintf(", %d bytes behind the session", uint64(c.Behind))
	}
	return line
}

// replayProgress describes a standby's replay position at the last poll.
func replayProgress(sample *cluster.Sample) string {
	if sample.LSN == 0 {
		return "position not known yet"
	}
	return "replayed " + sample.LSN.String()
}
