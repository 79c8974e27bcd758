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

// holdMemory is how long a holder is remembered while no client waits for it. Clients that have a
// timeout wait again and again, but never for long.
const holdMemory = 5 * time.Second

// Lock is a row of pg_locks that is awaited, is an ACCESS EXCLUSIVE lock, or belongs to a prepared
// transaction.
type Lock struct {
	PID      uint32 // PID is 0 for a prepared transaction.
	Object   string // Object identifies what is locked. A relation has the same value on all nodes.
	Granted  bool
	Prepared Prepared
}

// Prepared describes a prepared transaction.
type Prepared struct {
	GID, User, Database string
	Age                 time.Duration
}

// holder is a backend or a prepared transaction at the head of a queue for locks.
type holder struct {
	node     cluster.NodeID
	backend  Backend
	prepared Prepared
}

// holderID identifies a holder, and changes with its transaction.
type holderID struct {
	node                        cluster.NodeID
	pid                         uint32
	started, transactionStarted int64
	gid                         string
}

func (h holder) id() holderID {
	return holderID{h.node, h.backend.PID, h.backend.Started, h.backend.TransactionStarted, h.prepared.GID}
}

// hold records that a holder keeps clients waiting.
type hold struct {
	holder
	first, last time.Time // first and last are the rounds in which clients were seen to wait.
	waiters     []Client  // waiters lists the clients that wait in this round.
}

// noteHolds finds the holders for which clients wait.
func (j *Judge) noteHolds() {
	for id, h := range j.holds {
		h.waiters = nil
		if j.holds[id] = h; j.since(h.last) > holdMemory {
			delete(j.holds, id)
		}
	}
	for _, c := range j.clients {
		node := cluster.NodeID(c.Node)
		b := j.nodes[node].Backends[c.PID]
		if j.waits[c.ID].condition != conditionLock || b.WaitEvent == "virtualxid" { // CONCURRENTLY waits for older transactions by design.
			continue
		}
		for _, head := range j.heads(holder{node: node, backend: b}, map[holderID]bool{}) {
			h := j.holds[head.id()]
			j.holds[head.id()] = hold{head, cmp.Or(h.first, j.now), j.now, append(h.waiters, c)}
		}
	}
}

// heads returns the holders behind which h waits and which do not wait themselves, or else h. It returns
// nothing for a deadlock, which PostgreSQL resolves.
func (j *Judge) heads(h holder, seen map[holderID]bool) (all []holder) {
	if seen[h.id()] {
		return nil
	}
	seen[h.id()] = true
	if len(h.backend.BlockedBy) == 0 {
		return []holder{h}
	}
	for _, pid := range h.backend.BlockedBy {
		if b, found := j.nodes[h.node].Backends[pid]; found && seen[holder{node: h.node, backend: b}.id()] {
			continue // A long queue names each of its members many times.
		}
		for _, next := range j.holdersAs(h, pid) {
			all = append(all, j.heads(next, seen)...)
		}
	}
	return all
}

// holdersAs returns the holders for which a process ID among the blockers of waiter stands. A standby's
// startup process holds locks on behalf of transactions on the primary.
func (j *Judge) holdersAs(waiter holder, pid uint32) []holder {
	b, found := j.nodes[waiter.node].Backends[pid]
	switch {
	case pid == 0:
		prepared := slices.DeleteFunc(j.holdersOn(waiter.node, waiter), func(h holder) bool { return h.backend.PID != 0 })
		if len(prepared) == 0 {
			return []holder{{node: waiter.node}}
		}
		return prepared
	case !found: // The backend has ended.
		return nil
	case b.Type == "startup":
		if original := j.holdersOn(j.snap.Primary, waiter); len(original) > 0 && len(b.BlockedBy) == 0 {
			return original
		}
	}
	return []holder{{node: waiter.node, backend: b}}
}

// holdersOn returns those among a node's Locks that hold what waiter wants.
func (j *Judge) holdersOn(node cluster.NodeID, waiter holder) (all []holder) {
	own := j.nodes[waiter.node].Locks
	i := slices.IndexFunc(own, func(l Lock) bool { return l.PID == waiter.backend.PID && !l.Granted })
	for _, l := range j.nodes[node].Locks {
		if b, found := j.nodes[node].Backends[l.PID]; i >= 0 && l.Granted && l.Object == own[i].Object && (found || l.PID == 0) {
			all = append(all, holder{node, b, l.Prepared})
		}
	}
	return all
}

// lasts reports whether the holder has been in the way, or one of its waiters has waited, for long enough.
// A holder is known to have stayed in one transaction only if the node shows its times.
func (j *Judge) lasts(h hold) bool {
	return len(h.waiters) > 0 && j.since(h.first) >= persistence && h.backend.Started != 0 && h.backend.InState+h.backend.InTransaction >= persistence ||
		slices.ContainsFunc(h.waiters, func(c Client) bool { return j.since(j.waits[c.ID].since) >= persistence })
}

func (j *Judge) lockIncidents() (all []report.Incident) {
	holds := slices.DeleteFunc(slices.Collect(maps.Values(j.holds)), func(h hold) bool { return !j.lasts(h) })
	slices.SortFunc(holds, func(a, b hold) int {
		return cmp.Or(len(b.waiters)-len(a.waiters), cmp.Compare(b.backend.InTransaction, a.backend.InTransaction),
			cmp.Compare(a.node, b.node), cmp.Compare(a.backend.PID, b.backend.PID), cmp.Compare(a.prepared.GID, b.prepared.GID))
	})
	for _, h := range holds {
		incident := j.describeHolder(h.holder)
		incident.Subject, incident.Outage = "lock", j.standstill() && len(h.waiters) >= outageClients
		incident.Problem = describeWaiters(h.waiters) + " for a lock that " + incident.Problem
		all = append(all, incident)
	}
	return mostUrgent(all)
}

func describeWaiters(waiters []Client) string {
	first := slices.MinFunc(waiters, func(a, b Client) int { return a.pool().compare(b.pool()) }).pool()
	pools := map[Pool]bool{}
	for _, c := range waiters {
		pools[c.pool()] = true
	}
	where := fmt.Sprintf("%s on node %d", first.account(), first.Node)
	if len(pools) > 1 {
		where += ", and " + count(len(pools)-1, "more pool", "more pools")
	}
	if len(waiters) == 1 {
		return "1 client (" + where + ") waits"
	}
	return fmt.Sprintf("%d clients (%s) wait", len(waiters), where)
}

// describeHolder returns the rest of a sentence that begins with "a lock that", and the next step.
func (j *Judge) describeHolder(h holder) report.Incident {
	b, p := h.backend, h.prepared
	switch {
	case b.PID == 0 && p.GID == "":
		return report.Incident{Problem: fmt.Sprintf("a prepared transaction holds on node %d", h.node),
			Hint: "find it in pg_prepared_xacts, and run COMMIT PREPARED or ROLLBACK PREPARED"}
	case b.PID == 0:
		return report.Incident{Problem: fmt.Sprintf("the prepared transaction %q of user %q has held on node %d for %v", p.GID, p.User, h.node, seconds(p.Age)),
			Hint: fmt.Sprintf("ask its transaction manager for the outcome, and run COMMIT PREPARED or ROLLBACK PREPARED in database %q on the primary", p.Database)}
	case b.Type == "startup":
		return report.Incident{Problem: fmt.Sprintf("WAL replay holds on node %d", h.node),
			Hint: fmt.Sprintf("the lock ends when the node has replayed the end of a transaction of the primary; DETACH NODE %d sends the reads elsewhere", h.node)}
	}
	if i := slices.IndexFunc(j.clients, func(c Client) bool { return c.Node == int(h.node) && c.PID == b.PID }); i >= 0 {
		c := j.clients[i]
		command := fmt.Sprintf("KILL CLIENT %d", c.ID)
		b.State = cmp.Or(b.State, c.Activity)
		return report.Incident{Command: command, Hint: command + " disconnects the holder and rolls its transaction back",
			Problem: fmt.Sprintf("client %d holds (%s); it %s", c.ID, identify(c.User, c.ApplicationName, c.Host, fmt.Sprintf("process %d on node %d", b.PID, h.node)), describeState(b))}
	}
	kind := "not a client of this pgherd"
	if b.Type != "" && b.Type != "client backend" {
		kind = b.Type
	}
	command := fmt.Sprintf("TERMINATE BACKEND %d ON NODE %d", b.PID, h.node)
	return report.Incident{Command: command,
		Hint:    fmt.Sprintf("%s ends the holder and rolls its transaction back, as pg_terminate_backend(%d) does on the node", command, b.PID),
		Problem: fmt.Sprintf("process %d on node %d holds (%s); it %s", b.PID, h.node, identify(b.User, b.Application, b.Address, kind), describeState(b))}
}

// identify lists what is known about a holder.
func identify(user, application, address, more string) string {
	var facts []string
	if user != "" {
		facts = append(facts, fmt.Sprintf("user %q", user))
	}
	if application != "" {
		facts = append(facts, fmt.Sprintf("application %q", shorten(application)))
	}
	if address != "" {
		facts = append(facts, "from "+address)
	}
	return strings.Join(append(facts, more), ", ")
}

func describeState(b Backend) string {
	switch {
	case b.State == "" && b.Started == 0:
		return "is in a state that monitor.user may not see"
	case b.Started == 0:
		return "is " + b.State
	}
	text := fmt.Sprintf("has been %s for %v", cmp.Or(b.State, "running"), seconds(b.InState))
	if b.InTransaction-b.InState >= time.Second {
		text += fmt.Sprintf(", in a transaction that began %v ago", seconds(b.InTransaction))
	}
	return text
}

// Holder returns a backend for which clients wait in this round.
func (j *Judge) Holder(node cluster.NodeID, pid uint32) (Backend, bool) {
	for _, h := range j.holds {
		if h.node == node && h.backend.PID == pid && pid != 0 && h.backend.Type != "startup" && len(h.waiters) > 0 {
			return h.backend, true
		}
	}
	return Backend{}, false
}
