package decide

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config/sections"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

var rewrite = flag.Bool("rewrite", false, "write what Step does into testdata; commit it only when you know why it changed")

var epochStart = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// TestScenarios runs the scenarios in testdata/*.txt. Each block has commands, a line of dashes, and
// the actions that Step returned. The commands are:
//
//	cluster nodes=3 [by=others] [auto=false] [access=none|sql] [flag0=FLAG] [grace=DURATION] [synchronous=N] [wal_store=yes]
//	        [priorities=N,...] [auto_failback=false] [detach_false_primary=false] [hooks=yes] [members=N] [auto_recover=yes]
//	        [strict=yes] [only_standbys=yes] [fence_command=WORD]
//	        [epoch=4 primary=0] [journal=promote/0/1/epoch] [detached=2] [needs_repoint=1] [demoted=0]
//	        [commits=ACKS/NODE] [lag_mark=X/Y] [high_water=X/Y] [upgrade=MAJOR]
//	    starts a new engine; the arguments from epoch on describe the stored record
//	probe NODE primary|standby|refused|shutting-down|silent|starting|rejected|damaged
//	        [from=NODE] [lsn=X/Y] [sys=ID] [age=DURATION] [tli=N] [paused=yes] [delay=DURATION] [switch=X/Y,...]
//	        [started=N] [resumed=X/Y] [end_unknown=yes] [timeline_uncertain=yes] [writes=wal|data] [partial=yes]
//	        [major=N] [no_positions=yes] [outside=yes] [immediate=yes] [restore_replaced=yes] [read_only=yes]
//	        [unlisted=PID/NAME,...] [twin_of=NODE] [via=unlisted] [earlier=FAILURES] [took=DURATION]
//	        [lacks=all|failover|failover14|demote] [slots=LOGICAL,...] [slot=SLOT] [invalidated=SLOT] [rewind_slot=yes]
//	        [sync=NODE,...] [potential=NODE,...] [acks=N] [flush=X/Y] [names=SETTING] [asynchronous=yes]
//	        [stores=NAME@X/Y,...] [unreachable_store=NAME] [awaits=SLOT,...] [consumer=no]
//	    delivers a health check (see Report); stores lists the WAL stores and the end of their WAL;
//	    unlisted lists the senders of standbys that are not nodes, and via says that the node streams from one
//	done ACTION NODE [lsn=X/Y] [tli=N] [paused=yes] [delay=DURATION] [stores=NAME@X/Y,...] [names=SETTING]
//	        [end_unknown=yes] [unlogged=TABLE,...] [oldest_wal=X/Y] [differences=TEXT,...] [replayed=X/Y] [error=WORD]
//	    finishes an action (see Result)
//	move|moved NODE same|other|gone [lsn=X/Y] [tli=N] [sys=ID] [error=WORD]
//	    changes a node's address; the word says which server answers at the old address, and the
//	    arguments describe the server at the new one
//	promote NODE [force|keep] / attach NODE / detach NODE / restart NODE [keep] / pause / resume
//	recover NODE / recovered NODE [error] / drain NODE / drained NODE / vacate NODE
//	upgrade start|finish|cancel [force] / explain upgrade / explain NODE [force|attach|detach|restart|recover]
//	reboot
//	    starts a new engine from the last saved record
//	add COUNT / remove NODE,... / re-add NODE,...
//	member NAME reaches|misses|holds NODE
//	configure synchronous=N [strict=yes]
//	cancel REQUEST
//	hang
//	    keeps all later saves from finishing
//	wait DURATION
//	    advances the time and then sends a Tick
//
// Actions are printed in order. A Save succeeds at once, or fails at once after the command "saves
// fail". An action that is interrupted ends at once. The command "explain NODE [force]" prints what promote would do.
func TestScenarios(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) { runScenario(t, file) })
	}
}

func runScenario(t *testing.T, file string) {
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	sc := &scenario{t: t, now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
	var got strings.Builder
	for _, block := range strings.Split(strings.TrimSpace(string(data)), "\n\n") {
		commands, _, _ := strings.Cut(block, "\n----")
		fmt.Fprintf(&got, "%s\n----\n", commands)
		for line := range strings.Lines(commands) {
			if line = strings.TrimSpace(line); !strings.HasPrefix(line, "#") {
				sc.command(line)
			}
		}
		got.WriteString(sc.takeOutput() + "\n")
	}
	if *rewrite {
		if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want := strings.TrimSpace(string(data)); !*rewrite && strings.TrimSpace(got.String()) != want {
		t.Errorf("%s:\n%s", file, firstDifference(want, got.String()))
	}
}

func firstDifference(want, got string) string {
	w, g := strings.Split(want, "\n"), strings.Split(got, "\n")
	for i := range min(len(w), len(g)) {
		if w[i] != g[i] {
			return fmt.Sprintf("line %d:\n want %s\n  got %s", i+1, w[i], g[i])
		}
	}
	return fmt.Sprintf("%d lines, want %d", len(g), len(w))
}

type scenario struct {
	t     *testing.T
	state State
	now   time.Time
	// upstream maps each standby to the node that it last reported streaming from.
	upstream  map[cluster.NodeID]cluster.NodeID
	requests  uint64
	saved     cluster.Record
	saveError error
	savesHang bool
	out       strings.Builder
}

func (sc *scenario) takeOutput() string {
	defer sc.out.Reset()
	return sc.out.String()
}

// step feeds one event and, as the loop does, the results of quick actions.
func (sc *scenario) step(e Event) {
	before := sc.state
	frozen := fmt.Sprintf("%+v", before)
	state, actions := Step(before, e, sc.now)
	if after := fmt.Sprintf("%+v", before); after != frozen {
		sc.t.Errorf("Step changed its argument:\n%s\n%s", frozen, after)
	}
	checkInvariants(sc.t, before, state)
	sc.state = state
	for _, a := range actions {
		fmt.Fprintln(&sc.out, a)
		sc.hint(a)
		checkOptions(sc.t, a)
		if state.config.ByOthers() && a.Kind >= Yield {
			sc.t.Errorf("%s, although another tool manages the cluster", a)
		}
		if a.Kind == Interrupt {
			running := state.nodes[a.Node].Receiver.Running
			defer sc.step(Done{Op: running.Op, Kind: running.Kind, Node: a.Node, Err: context.Canceled})
		}
		if a.Kind == Save && !sc.savesHang {
			if sc.saveError == nil {
				sc.saved = *a.Record
			}
			sc.step(Done{Op: a.Op, Kind: Save, Node: a.Node, Err: sc.saveError})
		}
	}
}

// hint prints the hint of a failed request. Every such error must have a hint and a SQLSTATE.
func (sc *scenario) hint(a Action) {
	if a.Kind != Reply || a.Err == nil {
		return
	}
	e, ok := a.Err.(interface {
		Hint() string
		SQLState() string
	})
	if !ok || e.Hint() == "" || e.SQLState() != "55000" && e.SQLState() != "57014" {
		sc.t.Errorf("reply %d has no hint or no SQLSTATE: %#v", a.Request, a.Err)
		return
	}
	fmt.Fprintln(&sc.out, "  hint:", e.Hint())
}

// checkInvariants checks that the epoch never decreases, and that the primary changes only together
// with the epoch.
func checkInvariants(t *testing.T, before, after State) {
	if o := after.op; o != nil {
		if _, listed := o.rule(); !listed {
			t.Errorf("phaseTable has no phase %s for the kind %s", o.Phase, o.Kind)
		}
	}
	if after.epoch < before.epoch {
		t.Errorf("epoch went from %d to %d", before.epoch, after.epoch)
	}
	if after.epoch == before.epoch && after.primary != before.primary && (after.primary != cluster.NoNode || !after.config.ByOthers() && !after.onlyStandbys) {
		t.Errorf("primary went from %d to %d within epoch %d", before.primary, after.primary, after.epoch)
	}
}

// checkOptions checks that the runner will find an action's options.
func checkOptions(t *testing.T, a Action) {
	if a.Options != nil && !a.Options.isFor(a.Kind) {
		t.Errorf("%s has options of the type %T", a.Kind, a.Options)
	}
}

type arguments map[string]string

func (a arguments) number(key string, otherwise int) int {
	if n, err := strconv.Atoi(a[key]); err == nil {
		return n
	}
	return otherwise
}

func (a arguments) lsn() cluster.LSN {
	l, err := cluster.ParseLSN(a["lsn"])
	if err != nil {
		return 0
	}
	return l
}

func (sc *scenario) command(line string) {
	words := strings.Fields(line)
	args := arguments{}
	var plain []string
	for _, w := range words[1:] {
		if k, v, ok := strings.Cut(w, "="); ok {
			args[k] = v
		} else {
			plain = append(plain, w)
		}
	}
	sc.now = sc.now.Add(time.Millisecond)
	switch words[0] {
	case "cluster":
		sc.cluster(args)
	case "configure":
		c := sc.state.config
		c.Synchronous, c.SynchronousStrict = args.number("synchronous", c.Synchronous), args["strict"] != ""
		c.MaximumLag = sections.Size(args.number("maximum_lag", int(c.MaximumLag)))
		sc.step(Configured{c})
	case "takeover":
		inUse := sc.state.Snapshot()
		sc.state = NewState(sc.state.config, sc.saved, sc.now)
		sc.state.Inherit(inUse)
	case "hang":
		sc.savesHang = true
	case "saves":
		sc.saveError = errors.New("disk full")
	case "reboot":
		if sc.state.config.ByOthers() {
			sc.saved = cluster.Record{Primary: cluster.NoNode, DetachedServers: sc.saved.DetachedServers}
		}
		sc.state, sc.saveError = NewState(sc.state.config, sc.saved, sc.now), nil
	case "upgrade":
		sc.requests++
		r := Requested{Number: sc.requests, Kind: RequestUpgrade, Step: report.UpgradeStep(plain[0])}
		if len(plain) > 1 {
			r.Mode = Force
		}
		sc.step(r)
	case "probe":
		sc.probe(plain, args)
	case "done":
		sc.done(plain, args)
	case "add":
		count, _ := strconv.Atoi(plain[0])
		sc.change(nil, sc.nextIDs(count))
	case "remove":
		sc.change(parseIDs(plain[0]), nil)
	case "re-add":
		sc.change(nil, parseIDs(plain[0]))
	case "member":
		id := parseIDs(plain[2])[0]
		t := HealthReport{Asked: sc.now, Observations: make([]Observation, len(sc.state.nodes))}
		t.Observations[id] = Observation{Began: sc.now, Reached: plain[1] == "reaches", Held: plain[1] == "holds"}
		sc.step(HealthReported{plain[0], t})
	case "lookup": // All nodes have the same host, so DNS lists all of them or none.
		e := LookedUp{Began: sc.now, Failed: plain[0] == "fails"}
		if plain[0] == "lists" {
			e.Hosts = []string{"127.0.0.1"}
		}
		sc.step(e)
	case "move", "moved":
		sc.move(words[0], plain, args)
	case "cancel":
		number, _ := strconv.ParseUint(plain[0], 10, 64)
		sc.step(Canceled{number})
	case "explain":
		sc.explain(plain)
	case "wait":
		d, err := time.ParseDuration(plain[0])
		if err != nil {
			sc.t.Fatal(err)
		}
		sc.now = sc.now.Add(d)
		sc.step(Tick{})
	default:
		sc.request(words[0], plain)
	}
}

// nextIDs returns the next count unused node IDs.
func (sc *scenario) nextIDs(count int) (next []cluster.NodeID) {
	for i := range count {
		next = append(next, cluster.NodeID(len(sc.state.nodes)+i))
	}
	return next
}

func parseIDs(list string) (ids []cluster.NodeID) {
	for id := range strings.SplitSeq(list, ",") {
		ids = append(ids, cluster.NodeID(arguments{"": id}.number("", -1)))
	}
	return ids
}

func (sc *scenario) change(leave, join []cluster.NodeID) {
	sc.requests++
	r := Requested{Number: sc.requests, Kind: RequestChange, Remove: leave}
	for _, id := range join {
		r.Add = append(r.Add, cluster.Node{ID: id, Name: fmt.Sprintf("node%d", id), Host: "127.0.0.1", Port: 5000 + int(id), Access: cluster.AccessLocal})
	}
	sc.step(r)
}

// move requests a move of a node to a new address, whose port is higher by 1000.
func (sc *scenario) move(word string, plain []string, args arguments) {
	sc.requests++
	id := parseIDs(plain[0])[0]
	at := sc.state.nodes[id].Node
	at.Port += 1000
	r := Requested{Number: sc.requests, Kind: RequestMove, Node: id, Target: MoveTarget{Node: at, SameServer: plain[1] == "same", OtherServer: plain[1] == "other",
		Report: Report{Outcome: Alive, Role: cluster.Primary, SystemID: cmp.Or(args["sys"], "7"), Timeline: cluster.Timeline(args.number("tli", 1)), Received: args.lsn()}}}
	if word == "moved" {
		r.Kind = RequestMoved
	}
	if e := args["error"]; e != "" {
		r.Err = Refuse("Check the new address.", "%s", e)
	}
	sc.step(r)
}

// explain prints the steps of a promotion and its obstacles. It takes the same arguments as promote.
func (sc *scenario) explain(plain []string) {
	id, _ := strconv.Atoi(plain[0])
	mode := Switchover
	if len(plain) > 1 {
		mode = Force
	}
	frozen := fmt.Sprintf("%+v", sc.state)
	x := sc.state.Explain(cluster.NodeID(id), mode, sc.now)
	if plain[0] == "upgrade" {
		x = sc.state.ExplainUpgrade(sc.now)
	}
	if len(plain) > 1 && plain[1] != "force" {
		x = sc.state.ExplainNode(cluster.NodeID(id), report.NodeCommand(plain[1]), sc.now)
	}
	if after := fmt.Sprintf("%+v", sc.state); after != frozen {
		sc.t.Errorf("explain changed its argument:\n%s\n%s", frozen, after)
	}
	for i, step := range x.Steps {
		fmt.Fprintf(&sc.out, "%d. %s\n", i+1, step)
	}
	if o := x.Outlook; o != nil && o.LostSync.Problem != "" {
		fmt.Fprintf(&sc.out, "warning: %s\n  hint: %s\n", o.LostSync.Problem, o.LostSync.Hint)
	}
	for _, warning := range x.Warnings {
		fmt.Fprintln(&sc.out, "warning:", warning)
	}
	for _, o := range x.Obstacles {
		fmt.Fprintf(&sc.out, "obstacle (transient %v): %s\n  hint: %s\n", o.Transient, o.Problem, o.Hint)
	}
}

func (sc *scenario) cluster(args arguments) {
	c := DefaultConfig()
	c.Auto, c.Monitor = args["auto"] != "false", cluster.Credentials{User: "mon", Database: "postgres"}
	if args["auto_recover"] != "" {
		c.AutoRecover = sections.AutoRecoverFollow
	}
	c.SynchronousStrict = args["strict"] != ""
	if args["by"] == "others" {
		c.By = sections.FailoverByOthers
	}
	c.OnlyStandbys = args["only_standbys"] == "yes"
	c.Synchronous, c.Members = args.number("synchronous", 0), args.number("members", 0)
	if args["wal_store"] != "" {
		c = c.WithWALStores(fakeStores(""))
	}
	if grace, err := time.ParseDuration(args["grace"]); err == nil {
		c.RestartGrace = grace
	}
	for _, p := range strings.FieldsFunc(args["priorities"], func(r rune) bool { return r == ',' }) {
		c.Priorities = append(c.Priorities, arguments{"": p}.number("", 0))
	}
	for i := range args.number("nodes", 3) {
		n := cluster.Node{ID: cluster.NodeID(i), Name: fmt.Sprintf("node%d", i), Host: "127.0.0.1", Port: 5000 + i, Access: cluster.AccessLocal}
		switch args["access"] {
		case "none":
			n.Access = cluster.AccessNone
		case "sql":
			n.Access = cluster.AccessSQL
		}
		for f := range cluster.AlwaysPrimary + 1 {
			if args[fmt.Sprintf("flag%d", i)] == f.String() {
				n.Flag = f
			}
		}
		c.Nodes = append(c.Nodes, n)
	}
	c.FenceCommand = args["fence_command"]
	c.AutoFailback = args["auto_failback"] != "false"
	c.DetachFalsePrimary = args["detach_false_primary"] != "false"
	if args["hooks"] != "" {
		c.Nodes[0].DataDirectory = "/data/0"
		c.FailoverCommand = "down %d %h %p %D new %m %H %r %R old %M %P %N %S %%"
		c.FailbackCommand, c.FollowPrimaryCommand = "back %d new %m", "follow %d new %m old %P"
	}
	r := cluster.Record{Epoch: cluster.Epoch(args.number("epoch", 0)), Primary: cluster.NodeID(args.number("primary", -1))}
	if r.Epoch > 0 {
		r.SystemIdentifier = "7"
	}
	if end, err := cluster.ParseLSN(args["high_water"]); err == nil {
		r.HighWaterMark = cluster.History{SystemID: "7", Timeline: 1, End: end, Started: 1}
	}
	if major := args.number("upgrade", 0); major > 0 {
		r.Upgrade, r.FailoverPaused = &cluster.Upgrade{Major: major, Final: cluster.FinalWAL{Timeline: 1, LSN: r.HighWaterMark.End}}, true
	}
	r.KnownPrimaryLSN, _ = cluster.ParseLSN(args["lag_mark"])
	if acks, member, ok := strings.Cut(args["commits"], "/"); ok {
		r.Synchronous = cluster.Synchronous{Acks: arguments{"": acks}.number("", 0), Members: []cluster.NodeID{cluster.NodeID(arguments{"": member}.number("", 0))}}
	}
	if f := args.number("needs_repoint", -1); f >= 0 {
		r.NeedsRepoint = []cluster.NodeID{cluster.NodeID(f)}
	}
	if d := args.number("demoted", -1); d >= 0 {
		r.Demoted = []cluster.NodeID{cluster.NodeID(d)}
	}
	if d := args.number("detached", -1); d >= 0 {
		r.Detached = []cluster.NodeID{cluster.NodeID(d)}
	}
	if j := strings.Split(args["journal"], "/"); len(j) == 4 {
		from, _ := strconv.Atoi(j[1])
		to, _ := strconv.Atoi(j[2])
		r.PromotionPending = j[3] == phasePromote.String()
		r.Journal = &cluster.JournalEntry{Kind: j[0], From: cluster.NodeID(from), To: cluster.NodeID(to), Phase: j[3]}
	}
	sc.state, sc.upstream = NewState(c, r, sc.now), map[cluster.NodeID]cluster.NodeID{}
}

func (sc *scenario) done(plain []string, args arguments) {
	id, _ := strconv.Atoi(plain[1])
	d := Done{Op: sc.state.lastOp, Node: cluster.NodeID(id)}
	for k := Publish; k <= Wake; k++ {
		if k.String() == plain[0] {
			d.Kind = k
		}
	}
	if id >= 0 {
		if a := sc.state.nodes[id].Receiver.Running; a != nil && a.Kind == d.Kind {
			d.Op = a.Op
		}
	}
	switch args["error"] {
	case "":
	case "unreachable":
		d.Err = cluster.ErrHostUnreachable
	case "login-rejected":
		d.Err = cluster.ErrLoginRejected
	case "returned":
		d.Err = ErrPrimaryReturned
	case "deadline":
		d.Err = context.DeadlineExceeded
	case "receiving":
		d.Err = ErrStillReceiving
	case "concurrent":
		d.Err = ErrConcurrentFailover
	default:
		d.Err = errors.New(args["error"])
	}
	d.Result = Result{SystemID: "7", Received: args.lsn(), Replayed: args.lsn(), EndUnknown: args["end_unknown"] != ""}
	if id >= 0 {
		d.Result.Timeline, d.Result.Ancestors = sc.timeline(d.Node, args)
	}
	if tables := args["unlogged"]; tables != "" {
		d.Result.Unlogged = strings.Split(tables, ",")
	}
	d.Result.Stores, d.Result.SyncNames = parseStores(args["stores"]), strings.ReplaceAll(args["names"], "_", " ")
	d.Result.Differences = strings.FieldsFunc(args["differences"], func(r rune) bool { return r == ',' })
	d.Result.OldestWAL, _ = cluster.ParseLSN(args["oldest_wal"])
	d.Result.ArchiveBacklog, _ = strconv.Atoi(args["backlog"])
	if at, err := cluster.ParseLSN(args["replayed"]); err == nil {
		d.Result.Replayed = at
	}
	d.Result.Warning = args["warning"]
	_, d.Result.Paused = args["paused"]
	d.Result.Delay, _ = time.ParseDuration(args["delay"])
	sc.step(d)
}

func (sc *scenario) request(word string, plain []string) {
	id := 0
	if len(plain) > 0 {
		id, _ = strconv.Atoi(plain[0])
	}
	sc.requests++
	r := Requested{Number: sc.requests, Node: cluster.NodeID(id), Kind: -1}
	for k := RequestPromote; k <= RequestResume; k++ {
		if k.String() == word {
			r.Kind = k
		}
	}
	if r.Kind < 0 {
		sc.t.Fatalf("unknown command %q", word)
	}
	if len(plain) > 1 && plain[1] == "force" {
		r.Mode = Force
	} else if len(plain) > 1 && plain[1] == "keep" {
		r.Unfinished = RetryThenFail
	} else if len(plain) > 1 {
		r.Err = errors.New(plain[1])
	}
	sc.step(r)
}
