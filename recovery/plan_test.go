package recovery

import (
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

// brokenStandby returns facts without obstacles: node 1 is down, and node 0 is a healthy primary.
func brokenStandby() Facts {
	node := func(id cluster.NodeID) cluster.Node {
		return cluster.Node{ID: id, Host: "db", Port: 5432 + int(id), DataDirectory: "/d/n" + string(rune('0'+id)), Access: cluster.AccessLocal}
	}
	f := Facts{
		RequestedNode: 1, NodeCount: 2, Options: DefaultOptions(Undecided),
		Node:          cluster.NodeState{Node: node(1), Status: cluster.Down},
		Primary:       cluster.NodeState{Node: node(0), Status: cluster.Up, Role: cluster.Primary, PGUp: true},
		PrimaryServer: &ServerFacts{Major: 15, SystemIdentifier: "7", Bytes: 1000, FreeSenders: 2, FreeSlots: 1},
		Target:        &Target{Directory: DirReadable, Major: 15, SystemIdentifier: "7", Volume: volume{free: 1100}, HasConfig: true},
	}
	f.Source, f.SourceServer = f.Primary, f.PrimaryServer
	return f
}

// fromStandby makes node 2, a healthy standby, the source.
func fromStandby(f *Facts) {
	f.NodeCount, f.Options.Source = 3, 2
	f.Source = cluster.NodeState{Node: cluster.Node{ID: 2}, Status: cluster.Up, PGUp: true, ReplicationState: "streaming"}
	f.SourceServer = &ServerFacts{Major: 15, Bytes: 1000, FreeSenders: 2, InRecovery: true}
}

// planCase is a change to brokenStandby and the expected result of Plan.
type planCase struct {
	name   string
	change func(*Facts)
	want   string // want is part of the first problem, or "" for a rebuild.
}

func checkPlans(t *testing.T, cases []planCase) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			f := brokenStandby()
			c.change(&f)
			checkPlan(t, f, c.want)
		})
	}
}

func TestPlan(t *testing.T) {
	t.Parallel()
	checkPlans(t, []planCase{
		{"nothing in the way", func(*Facts) {}, ""},
		{"unknown node", func(f *Facts) { f.RequestedNode = 2 }, "node 2 does not exist"},
		{"negative node", func(f *Facts) { f.RequestedNode = -1 }, "node -1 does not exist"},
		{"no primary", func(f *Facts) { f.Primary = cluster.NodeState{Node: cluster.Node{ID: cluster.NoNode}} }, "no primary"},
		{"the primary itself", func(f *Facts) { f.Node = f.Primary }, "node 0 is the primary"},
		{"access none", func(f *Facts) { f.Node.Access = cluster.AccessNone }, "access none"},
		{"access sql", func(f *Facts) { f.Node.Access = cluster.AccessSQL }, "access sql"},
		{"no data directory", func(f *Facts) { f.Node.DataDirectory = "" }, "no data_directory"},
		{"the primary's directory", func(f *Facts) { f.Node.DataDirectory = f.Primary.DataDirectory }, "the same data_directory"},
		{"healthy", func(f *Facts) { setStreaming(f, cluster.Up) }, "needs no recovery"},
		{"healthy, by force", func(f *Facts) { setStreaming(f, cluster.Up); f.Options.Force = true }, ""},
		{"being copied", func(f *Facts) { setStreaming(f, cluster.Up); f.Options.Force, f.CopiedBy = true, []cluster.NodeID{2} }, "for the recovery of node 2"},
		{"from a standby", fromStandby, ""},
		{"from a standby, the primary's senders are taken", func(f *Facts) { fromStandby(f); f.PrimaryServer.FreeSenders = 1 }, ""},
		{"from a standby without senders", func(f *Facts) { fromStandby(f); f.SourceServer.FreeSenders = 1 }, "node 2 has 1 free WAL senders"},
		{"from a standby without replication", func(f *Facts) { fromStandby(f); f.SourceServer.ReplicationError = "no entry" }, "node 2 refused a replication connection"},
		{"from one that is down", func(f *Facts) { fromStandby(f); f.Source.Status = cluster.Down }, "source node 2 is down"},
		{"unreadable files", func(f *Facts) { f.PrimaryServer.Unreadable = []string{"a.bak", "lost+found"} }, "cannot read a.bak, lost+found " +
			"in its data directory"},
		{"restored from a backup", func(f *Facts) { f.Target.Incomplete = reasonRestored }, "its server has not been started since"},
		{"restored, but a copy is wanted", func(f *Facts) { f.Target.Incomplete, f.Options.Procedure = reasonRestored, Rebuild }, ""},
		{"from itself", func(f *Facts) { f.Source = f.Node }, "its own source"},
		{"from an unknown node", func(f *Facts) { f.Source.ID = 7 }, "source node 7 does not exist"},
		{"without a right", func(f *Facts) {
			f.PrimaryServer.MissingRights, f.PrimaryServer.ReplicationError = oneObstacle("no REPLICATION", "grant it"), "denied"
		}, "no REPLICATION"},
		{"without the rights to rewind", func(f *Facts) { f.PrimaryServer.MissingRewindRights = oneObstacle("no pg_ls_dir", "grant it") }, ""},
		{"streaming but detached", func(f *Facts) { setStreaming(f, cluster.Down) }, ""},
		{"up but not streaming", func(f *Facts) { f.Node.Status, f.Node.PGUp = cluster.Up, true }, ""},
		{"source in recovery", func(f *Facts) { f.PrimaryServer.InRecovery = true }, "node 0 is in recovery"},
		{"no replication", func(f *Facts) { f.PrimaryServer.ReplicationError = "no pg_hba.conf entry" }, "no pg_hba.conf entry"},
		{"one walsender", func(f *Facts) { f.PrimaryServer.FreeSenders = 1 }, "1 free WAL senders"},
		{"no slot free", func(f *Facts) { f.PrimaryServer.FreeSlots = 0 }, "no free replication slot"},
		{"its own slot is there", func(f *Facts) { f.PrimaryServer.FreeSlots, f.PrimaryServer.HasSlot = 0, true }, ""},
		{"other major version", func(f *Facts) { f.Target.Major = 14 }, "has PostgreSQL 14, but the primary has PostgreSQL 15"},
		{"foreign cluster", func(f *Facts) { f.Target.SystemIdentifier = "8" }, "belongs to another cluster"},
		{"missing directory", func(f *Facts) { *f.Target = Target{Volume: volume{free: 1100}} }, ""},
		{"damaged directory", func(f *Facts) { *f.Target = Target{Directory: DirDamaged, Volume: volume{free: 1100}} }, ""},
		{"other files", func(f *Facts) { *f.Target = Target{Directory: DirOther, Volume: volume{free: 1100}} }, "is not a PostgreSQL data directory"},
		{"symbolic link", func(f *Facts) { *f.Target = Target{Directory: DirLink, Volume: volume{free: 1100}} }, "symbolic link"},
		{"another server's directory", func(f *Facts) { f.Target.DirMismatch = "the server of node 0 is running in /d/n1" }, "the server of node 0 is running in"},
		{"a byte short", func(f *Facts) { f.Target.Volume.free = 1099 }, "the copy needs 1100 bytes"},
		{"no configuration anywhere", func(f *Facts) { f.Target.HasConfig, f.PrimaryServer.ConfigOutside = false, true }, "no postgresql.conf"},
		{"its own configuration", func(f *Facts) { f.PrimaryServer.ConfigOutside = true }, ""},
	})
}

func TestPlanOfTablespaces(t *testing.T) {
	t.Parallel()
	checkPlans(t, []planCase{
		{"tablespaces", func(f *Facts) {
			f.Target.TablespaceDirs = []TablespaceDir{fastTablespace(OwnFiles), slowTablespace(NoFiles)}
		}, ""},
		{"a tablespace of a node on the same host", func(f *Facts) {
			shareHostWithPrimary(f)
			f.Target.TablespaceDirs = []TablespaceDir{fastTablespace(OtherFiles)}
		}, "in use by node 0"},
		{"another node's tablespace that the node links to", func(f *Facts) {
			shareHostWithPrimary(f)
			f.Target.TablespaceDirs = []TablespaceDir{fastTablespace(OwnFiles)}
		}, "in use by node 0"},
		{"a mapped one", func(f *Facts) {
			shareHostWithPrimary(f)
			f.Target.TablespaceDirs = []TablespaceDir{slowTablespace(OwnFiles)}
		}, ""},
		{"files that belong to no other node", func(f *Facts) { f.Target.TablespaceDirs = []TablespaceDir{fastTablespace(OtherFiles)} }, ""},
		{"two in one place", func(f *Facts) {
			f.Target.TablespaceDirs = []TablespaceDir{fastTablespace(NoFiles), fastTablespace(NoFiles)}
		}, "would also be used by tablespace"},
		{"one in the data directory", func(f *Facts) { f.Target.TablespaceDirs = []TablespaceDir{{Path: "/d/n1/ts"}} }, "overlaps with the data directory"},
		{"one that is a link", func(f *Facts) { f.Target.TablespaceDirs = []TablespaceDir{{Path: "/m", IsSymlink: true}} }, "symbolic link"},
		{"no room for tablespaces", func(f *Facts) { addTablespaceOnOwnDisk(f, 600, 659) }, "next to /ssd/fast, but the copy needs 660"},
		{"room for tablespaces", func(f *Facts) { addTablespaceOnOwnDisk(f, 600, 660); f.Target.Volume.free = 440 }, ""},
		{"no room beside them", func(f *Facts) { addTablespaceOnOwnDisk(f, 600, 660); f.Target.Volume.free = 439 }, "the copy needs 440"},
		{"room for both on one disk", func(f *Facts) { addTablespaceOnOwnDisk(f, 600, 0); f.Target.TablespaceDirs[0].Volume = f.Target.Volume }, ""},
	})
}

func setStreaming(f *Facts, s cluster.Status) {
	f.Node.Status, f.Node.PGUp, f.Node.ReplicationState = s, true, "streaming"
}

// fastTablespace has the same path on the node as on the source. slowTablespace has a different one.
func fastTablespace(o DirContents) TablespaceDir {
	return TablespaceDir{Tablespace: Tablespace{Name: "fast", Location: "/ssd/fast"}, Path: "/ssd/fast", Contents: o}
}

func slowTablespace(o DirContents) TablespaceDir {
	return TablespaceDir{Tablespace: Tablespace{Name: "slow", Location: "/hdd/slow"}, Path: "/hdd/slow1", Contents: o}
}

func shareHostWithPrimary(f *Facts) { f.SameHost = []cluster.NodeID{0} }

// addTablespaceOnOwnDisk adds a tablespace of the given size on a separate volume with the given free
// space.
func addTablespaceOnOwnDisk(f *Facts, bytes, free int64) {
	p := fastTablespace(NoFiles)
	p.Bytes, p.Volume = bytes, volume{"another", free}
	f.Target.TablespaceDirs = []TablespaceDir{p}
}

func TestPlanWithTopologyFactsOnly(t *testing.T) {
	t.Parallel()
	f := brokenStandby()
	f.PrimaryServer, f.Target = nil, nil
	if procedure, found := Plan(f); procedure != Undecided || len(found) > 0 {
		t.Errorf("got %v %v, want nothing yet", procedure, found)
	}
}

func checkPlan(t *testing.T, f Facts, want string) {
	t.Helper()
	procedure, found := Plan(f)
	if want == "" {
		if procedure != Rebuild || len(found) > 0 {
			t.Fatalf("got %v %v, want a rebuild", procedure, found)
		}
		return
	}
	if procedure != Undecided || len(found) == 0 {
		t.Fatalf("got %v without an obstacle, want %q", procedure, want)
	}
	if !strings.Contains(found[0].Problem, want) || found[0].Hint == "" {
		t.Errorf("got %+v, want the problem %q and a hint", found[0], want)
	}
}

func TestPlanListsAllObstaclesOfTheSource(t *testing.T) {
	t.Parallel()
	f := brokenStandby()
	f.PrimaryServer.FreeSenders, f.PrimaryServer.FreeSlots = 0, 0
	_, found := Plan(f)
	if len(found) != 2 {
		t.Fatalf("got %v, want both the senders and the slots", found)
	}
	err := &RefusedError{Node: 1, Obstacles: found}
	for _, part := range []string{"node 1 cannot be recovered", "WAL sender", "replication slot"} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("%q lacks %q", err, part)
		}
	}
	if !strings.Contains(err.Hint(), "max_wal_senders") || !strings.Contains(err.Hint(), "max_replication_slots") {
		t.Errorf("hint %q lacks a parameter", err.Hint())
	}
}

func TestSpaceHintNamesLeftovers(t *testing.T) {
	t.Parallel()
	f := brokenStandby()
	f.Target.Volume.free, f.Target.Leftovers = 0, []string{"/d/n1.old-1"}
	_, found := Plan(f)
	if len(found) != 1 || !strings.Contains(found[0].Hint, "/d/n1.old-1") {
		t.Errorf("got %v, want a hint that names the leftover", found)
	}
}
