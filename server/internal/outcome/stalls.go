package outcome

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// A long statement is not a problem by itself, because it may be a report. It counts as stalled only if
// its backend makes no progress, or if it usually takes a tiny fraction of the time.

const (
	// Slow is the running time from which the server asks a statement's node what it is doing.
	Slow = 2 * time.Second
	// stallAge is the running time from which a statement may count as stalled.
	stallAge = 10 * time.Second
	// stallFactor is how many times its usual duration a stalled statement has run.
	stallFactor = 100
	// minCalls is the number of earlier executions from which the usual duration is known.
	minCalls = 5
	// singleCalls is the number from which a single slow execution is reported.
	singleCalls = 100
)

// Client is a client that holds a server connection.
type Client struct {
	report.Client
	Running time.Duration // Running is how long the node has had the client's request, or 0.
	// SetsPace is set if the request is held up by the client, which has more to send or does not read.
	SetsPace bool
	Calls    int           // Calls counts the earlier executions of the statement.
	Usual    time.Duration // Usual is their median duration.
}

func (c Client) pool() Pool { return Pool{cluster.NodeID(c.Node), c.Database, c.User} }

// Activity is what a node says about its backends.
type Activity struct {
	Backends map[uint32]Backend // Backends is keyed by process ID.
	Locks    []Lock
	Err      string // Err says why the node could not be asked, or is "".
}

// Backend is a row of pg_stat_activity. Without pg_read_all_stats, most of its fields are empty.
type Backend struct {
	PID                         uint32
	Type                        string
	User, Database, Application string
	Address                     string
	State                       string
	WaitType, WaitEvent         string
	Started, TransactionStarted int64         // These are microseconds since 1970, by the node's clock.
	InState, InTransaction      time.Duration // These are the ages of the state and of the transaction.
	BlockedBy                   []uint32      // BlockedBy is pg_blocking_pids. A prepared transaction has the ID 0.
}

// wait records since when a client's request has been seen in the same condition.
type wait struct {
	request   time.Time
	condition string
	since     time.Time
}

// These are conditions of a request. The others are wait events.
const (
	conditionLock    = "lock"
	conditionUnknown = "unknown"
	conditionUnread  = "unread"
)

// NoteActivity records the clients that hold server connections, and the answers of the nodes that were
// asked in this round.
func (j *Judge) NoteActivity(clients []Client, nodes map[cluster.NodeID]Activity) {
	j.clients, j.nodes = clients, nodes
	waits := map[uint64]wait{}
	for _, c := range clients {
		if condition := j.conditionOf(c); condition != "" {
			if waits[c.ID] = j.waits[c.ID]; waits[c.ID].condition != condition || !waits[c.ID].request.Equal(c.Request) {
				waits[c.ID] = wait{c.Request, condition, j.now}
			}
		}
	}
	j.waits = waits
	j.noteHolds()
}

// conditionOf returns what keeps a client's request from advancing, or "" if nothing is known to.
func (j *Judge) conditionOf(c Client) string {
	node := j.nodes[cluster.NodeID(c.Node)]
	switch b := node.Backends[c.PID]; {
	case c.Running == 0:
	case len(b.BlockedBy) > 0:
		return conditionLock
	case c.SetsPace:
	case node.Err != "":
		return conditionUnknown
	case strings.HasPrefix(b.State, "idle"):
		return conditionUnread
	case b.WaitType == "LWLock", b.WaitType == "BufferPin", b.WaitEvent == "SyncRep":
		return b.WaitType + ":" + b.WaitEvent
	}
	return ""
}

// stallOf returns the reason why a client's statement counts as stalled, or "".
func (j *Judge) stallOf(c Client) string {
	w, node := j.waits[c.ID], j.nodes[cluster.NodeID(c.Node)]
	switch {
	case c.Running < stallAge || c.SetsPace || w.condition == conditionLock:
		return ""
	case w.condition == "" || j.since(w.since) < stallAge-Slow:
	case w.condition == conditionUnknown:
		return "pgherd could not ask the node for the cause: " + shorten(node.Err)
	case w.condition == conditionUnread:
		return "the node shows the backend as idle, so the backend or its connection hangs"
	default:
		return "the wait event is " + w.condition
	}
	if !isUnusual(c) {
		return ""
	}
	reason := fmt.Sprintf("%q usually takes %v", shorten(c.Statement), max(c.Usual.Round(time.Millisecond), time.Millisecond))
	if b := node.Backends[c.PID]; b.WaitEvent != "" {
		reason += ", and the wait event is " + b.WaitType + ":" + b.WaitEvent
	}
	return reason
}

func isUnusual(c Client) bool { return c.Calls >= minCalls && c.Running >= stallFactor*c.Usual }

func (j *Judge) stallIncidents() (all []report.Incident) {
	stalled := map[Pool][]Client{}
	for _, c := range j.clients {
		if j.stallOf(c) != "" {
			stalled[c.pool()] = append(stalled[c.pool()], c)
		}
	}
	for _, p := range slices.SortedFunc(maps.Keys(stalled), Pool.compare) {
		clients := stalled[p]
		oldest := slices.MaxFunc(clients, func(a, b Client) int { return cmp.Or(cmp.Compare(a.Running, b.Running), cmp.Compare(b.ID, a.ID)) })
		if len(clients) == 1 && j.waits[oldest.ID].condition == "" && oldest.Calls < singleCalls {
			continue // This execution may have been asked to do more than the few before it.
		}
		all = append(all, report.Incident{Subject: "statements", Outage: j.standstill() && len(clients) >= outageClients,
			Problem: fmt.Sprintf("%s of %s on node %d %s not finished after %v: %s", count(len(clients), "statement", "statements"), p.account(), p.Node,
				map[bool]string{true: "has", false: "have"}[len(clients) == 1], seconds(oldest.Running), j.stallOf(oldest)),
			Hint: fmt.Sprintf("SHOW POOL_SESSIONS lists the statements; the oldest is that of client %d, in process %d on node %d", oldest.ID, oldest.PID, p.Node)})
	}
	return mostUrgent(all)
}
