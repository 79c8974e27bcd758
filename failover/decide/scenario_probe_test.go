package decide

import (
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/privilege"
)

func (sc *scenario) probe(plain []string, args arguments) {
	id, _ := strconv.Atoi(plain[0])
	r := Report{Began: sc.now, Outcome: Alive, SystemID: "7", Received: args.lsn(), Replayed: args.lsn(),
		SyncNames: strings.ReplaceAll(args["names"], "_", " ")}
	r.Timeline, r.Ancestors = sc.timeline(cluster.NodeID(id), args)
	r.Started = cluster.ServerStart(args.number("started", int(sc.state.nodes[id].Last.Started)))
	r.Ended = cluster.EndedTransactions{Xmax: uint64(args.number("xmax", 0)), Running: args.number("running", 0)}
	r.SlotName = args["slot"]
	r.Major = args.number("major", 0)
	_, r.EndUnknown = args["end_unknown"]
	_, r.TimelineUncertain = args["timeline_uncertain"]
	if id := args["sys"]; id != "" {
		r.SystemID = id
	}
	if args["rewind_slot"] != "" {
		r.Slots = append(r.Slots, cluster.Slot{Name: cluster.RewindSlot, RestartLSN: 1})
	}
	if names := args["slots"]; names != "" {
		for name := range strings.SplitSeq(names, ",") {
			r.Slots = append(r.Slots, cluster.Slot{Name: name, Logical: true})
		}
	}
	_, r.RestoreReplaced = args["restore_replaced"]
	_, r.ReadOnly = args["read_only"]
	_, r.Partial = args["partial"]
	_, r.Asynchronous = args["asynchronous"]
	if name := args["invalidated"]; name != "" {
		r.Slots = append(r.Slots, cluster.Slot{Name: name, Lost: true, RestartLSN: 1})
	}
	switch plain[1] {
	case "primary":
		r.Role = cluster.Primary
		r.Flushed = r.Received - cluster.LSN(args.number("unflushed", 0))
		r.Durable = r.Flushed
		r.Resumed, _ = cluster.ParseLSN(args["resumed"])
		r.Uptime, _ = time.ParseDuration(args["uptime"])
		r.Disk = Disk{WritesWAL: args["writes"] == "wal", Writes: args["writes"] != ""}
		r.addFollowers(cluster.NodeID(id), args)
		if r.SyncNames != "" {
			r.Acks = cluster.RequiredAcks(r.SyncNames)
		}
		for standby := range cluster.NodeID(len(sc.state.nodes)) {
			from, ok := sc.upstream[standby]
			if _, listed := r.followerByPID(senderRow(standby, from).PID); ok && from == cluster.NodeID(id) && !listed {
				r.Followers = append(r.Followers, senderRow(standby, from))
			}
		}
		if setting := args["awaits"]; setting != "" {
			r.addStandbySlots(setting, args)
		}
	case "standby":
		r.Role = cluster.Standby
		_, r.Paused = args["paused"]
		r.Delay, _ = time.ParseDuration(args["delay"])
		if from := args.number("from", -1); from >= 0 {
			age, _ := time.ParseDuration(args["age"])
			sc.upstream[cluster.NodeID(id)] = cluster.NodeID(from)
			r.Receiver = linkStream(&sc.state, cluster.NodeID(id), cluster.NodeID(from))
			r.Receiver.Age = age
		} else {
			delete(sc.upstream, cluster.NodeID(id))
		}
	default:
		r = Report{Began: sc.now, Detail: plain[1]}
		if plain[1] == "refused" || plain[1] == "shutting-down" {
			delete(sc.upstream, cluster.NodeID(id))
		}
		if plain[1] == "shutting-down" { // The node announced its shutdown and no longer listens.
			r.Outcome, r.Detail, r.ShuttingDown = Refused, "refused", true
		}
		if plain[1] == "damaged" {
			r.Outcome, r.Damaged = Rejected, true
		}
		for _, o := range []Outcome{Refused, Broken, TimedOut, Starting, Rejected} {
			if o.String() == plain[1] {
				r.Outcome = o
			}
		}
	}
	r.Earlier = Outage{args.number("earlier", 0), sc.now.Add(-2 * time.Second), sc.now.Add(-time.Second)}
	_, r.Crashed = args["crashed"]
	_, r.Immediate = args["immediate"]
	if _, ok := args["outside"]; ok { // The standby streams from a server that is not a node.
		r.Receiver = Receiver{Status: "streaming", PID: 77, Started: epochStart, Slot: "outside", Host: "elsewhere", Port: 5432}
	}
	if args["via"] != "" {
		r.Receiver = Receiver{Status: "streaming", PID: 78, Started: epochStart.Add(time.Minute), Name: senderRow(cluster.NodeID(id), 0).Name, Host: "unlisted", Port: 5432}
	}
	if _, ok := args["no_positions"]; ok {
		r = Report{Began: r.Began, Outcome: Alive, SystemID: r.SystemID, Role: r.Role, Started: r.Started, NoPositions: true}
	}
	if r.Outcome == Alive {
		r.MissingRights = missingRights(args["lacks"])
	}
	took, _ := time.ParseDuration(args["took"])
	r.Began = r.Began.Add(-took)
	if _, given := args["after_commit"]; given {
		r.LastCommit = sc.now
	}
	sc.step(Probed{Node: cluster.NodeID(id), Report: r})
}

// timeline reads tli=N and switch=X/Y,... By default a node is on the timeline of the node that it
// streams from, or stays on its own, and the switch points are those of the epochs.
func (sc *scenario) timeline(id cluster.NodeID, args arguments) (cluster.Timeline, []cluster.Ancestor) {
	last := sc.state.nodes[args.number("from", int(id))].Last
	tli := args.number("tli", max(1, int(last.Timeline)))
	var ancestors []cluster.Ancestor
	for at := range strings.FieldsFuncSeq(args["switch"], func(r rune) bool { return r == ',' }) {
		lsn, _ := cluster.ParseLSN(at)
		ancestors = append(ancestors, cluster.Ancestor{Timeline: cluster.Timeline(len(ancestors) + 1), Switch: lsn})
	}
	if ancestors == nil && tli == int(last.Timeline) {
		return last.Timeline, last.Ancestors
	}
	for i := len(ancestors); i < tli-1 && i < len(sc.state.switches); i++ {
		ancestors = append(ancestors, cluster.Ancestor{Timeline: cluster.Timeline(i + 1), Switch: sc.state.switches[i].LSN})
	}
	return cluster.Timeline(tli), ancestors
}

// missingRights returns the privileges that the monitor's role lacks for a lacks= argument, on
// PostgreSQL 15 or 14.
func missingRights(what string) privilege.Missing {
	switch what {
	case "all":
		return privilege.All(15)
	case "failover":
		return privilege.All(15).For(privilege.Failover, privilege.Demote)
	case "failover14":
		return privilege.All(14).For(privilege.Failover, privilege.Demote)
	case "demote":
		return privilege.All(15).For(privilege.Demote)
	}
	return nil
}

// addFollowers adds the followers given by sync=1,2 potential=3 acks=1 flush=X/Y and stores= to the
// report.
func (r *Report) addFollowers(from cluster.NodeID, args arguments) {
	flush, _ := cluster.ParseLSN(args["flush"])
	for _, state := range []string{"sync", "potential"} {
		for _, id := range strings.FieldsFunc(args[state], func(c rune) bool { return c == ',' }) {
			number, _ := strconv.Atoi(id)
			f := senderRow(cluster.NodeID(number), from)
			f.SyncState, f.Flushed = state, flush
			r.Followers = append(r.Followers, f)
			r.Acks = 1
		}
	}
	for sender := range strings.FieldsFuncSeq(args["unlisted"], func(c rune) bool { return c == ',' }) {
		pid, name, _ := strings.Cut(sender, "/")
		f := Follower{PID: arguments{"": pid}.number("", 0), Started: epochStart, Name: name, State: "streaming", SyncState: "async", Flushed: flush}
		if node := args.number("twin_of", -1); node >= 0 {
			twin := senderRow(cluster.NodeID(node), from)
			f.Started = twin.Started
			f.User, f.Slot = twin.User, twin.Slot
		}
		if countSyncNames(r.SyncNames, []string{name}) > 0 {
			f.SyncState = "quorum"
		}
		r.Followers = append(r.Followers, f)
	}
	for i, k := range parseStores(args["stores"]) {
		f := Follower{PID: 90 + i, Name: k.Name, State: "streaming", SyncState: "async", Flushed: k.End}
		if countSyncNames(r.SyncNames, []string{k.Name}) > 0 {
			f.SyncState = "quorum"
		}
		r.Followers = append(r.Followers, f)
	}
	r.MarkWALStores(fakeStores(args["unreachable_store"]))
	r.Acks = args.number("acks", r.Acks)
}

// parseStores parses a@X/Y,b@X/Y, which lists WAL stores and the end of their WAL. Each store's WAL
// begins at 0/100.
func parseStores(text string) (all []StoredWAL) {
	for word := range strings.SplitSeq(text, ",") {
		name, at, _ := strings.Cut(word, "@")
		if end, err := cluster.ParseLSN(at); err == nil {
			all = append(all, StoredWAL{Name: "store." + name, SystemID: "7", Timeline: 1, Begin: 0x100, End: end})
		}
	}
	return all
}

// fakeStores implements StoreInfo for the stores whose names begin with "store.". Its value names the
// one store that pgherd cannot reach, or is empty.
type fakeStores string

func (fakeStores) Used() bool { return true }

func (fakeStores) HighestSeal(cluster.Timeline) uint64 { return 0 }

func (fakeStores) Synchronous() bool { return true }

func (unreachable fakeStores) Find(name string) (isStore, reachable bool) {
	return strings.HasPrefix(name, "store."), name != "store."+string(unreachable)
}

// addStandbySlots gives node 0 a failover slot, unless consumer is no, and the slots archive, pgherd_1 and pgherd_2.
func (r *Report) addStandbySlots(setting string, args arguments) {
	r.StandbySlots, r.FailoverSlots = SlotList(setting), args["consumer"] != "no"
	r.Slots = append(r.Slots, cluster.Slot{Name: "archive"},
		cluster.Slot{Name: "pgherd_1"}, cluster.Slot{Name: "pgherd_2"})
	for i := range r.Followers {
		r.Followers[i].Slot = strings.Replace(r.Followers[i].Name, "node", "pgherd_", 1)
		r.Followers[i].Flushed, _ = cluster.ParseLSN(args["flush"])
	}
}

func (fakeStores) Clients() []cluster.StoreClient { return nil }
