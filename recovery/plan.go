package recovery

import (
	"fmt"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// Procedure is a way to recover a node.
type Procedure = report.Procedure

const (
	Undecided = report.Undecided
	Follow    = report.Follow
	Rewind    = report.Rewind
	Rebuild   = report.Rebuild
	TwoStage  = report.TwoStage
)

// Facts are the input of Plan. The servers and Target are nil until the nodes have been inspected. The
// topology snapshot alone can already rule out a recovery.
type Facts struct {
	RequestedNode cluster.NodeID // RequestedNode is the node ID that the operator gave.
	Options       Options
	NodeCount     int  // NodeCount is the number of configured nodes.
	Paused        bool // Paused is set while failover is paused.
	ByCommand     bool // ByCommand is set if a rebuild would run Config.CopyCommand instead of copying Source.
	Node          cluster.NodeState
	Primary       cluster.NodeState // Primary.ID is cluster.NoNode while there is no primary.
	Source        cluster.NodeState // Source is the node to copy from, by default the primary.
	CopiedBy      []cluster.NodeID  // CopiedBy lists the nodes whose recoveries are copying Node.
	SameHost      []cluster.NodeID  // SameHost lists the other nodes on the host of Node.
	Switches      []cluster.Switch  // Switches is the history of primary changes.
	PrimaryServer *ServerFacts      // PrimaryServer is what the primary reports about itself.
	SourceServer  *ServerFacts      // SourceServer is what Source reports. It equals PrimaryServer if Source is the primary.
	Target        *Target
}

// ServerFacts holds the facts that the primary, or another node to copy from, reports about itself.
type ServerFacts struct {
	InRecovery       bool
	Major            int    // Major is the major version from server_version_num.
	SystemIdentifier string // SystemIdentifier comes from IDENTIFY_SYSTEM.
	Timeline         cluster.Timeline
	Position         cluster.LSN        // Position is the flush LSN, or the replay LSN of a standby.
	History          []cluster.Ancestor // History lists the ancestors of Timeline.
	OldestWAL        cluster.LSN        // OldestWAL is the start of the oldest segment, or 0 if unknown.
	ReplicationError string             // ReplicationError is why a replication connection failed, or "".
	// MissingRights are the privileges that the monitor user lacks for any recovery.
	MissingRights []report.Finding
	// MissingRewindRights are the further privileges that the monitor user lacks for a rewind.
	MissingRewindRights []report.Finding
	Bytes               int64            // Bytes is the size of all databases.
	FreeSenders         int              // FreeSenders is max_wal_senders minus the WAL senders in use.
	FreeSlots           int              // FreeSlots is max_replication_slots minus the existing slots.
	HasSlot             bool             // HasSlot is set if the recovered node's slot already exists.
	Checksums           bool             // Checksums is set if data checksums are enabled.
	SocketInDataDir     bool             // SocketInDataDir is set if the data directory contains a Unix-domain socket.
	Unreadable          []string         // Unreadable lists the files that the server cannot read or send.
	SyncStandbyNames    string           // SyncStandbyNames is synchronous_standby_names.
	MinSettings         map[string]int32 // MinSettings has the minimum values for a standby's settings.
	Tablespaces         []Tablespace
	ConfigOutside       bool     // ConfigOutside is set if postgresql.conf is not in the data directory.
	FilesOutside        []string // FilesOutside lists hba_file, ident_file and hosts_file if they are outside the data directory.
}

// DirState classifies what is at the path of the node's data directory.
type DirState int

const (
	DirMissing  DirState = iota // DirMissing is a missing or empty directory.
	DirReadable                 // DirReadable is a data directory whose control file is readable.
	DirDamaged                  // DirDamaged is a data directory whose control file is unreadable.
	DirOther                    // DirOther has files, but is not a data directory.
	DirLink                     // DirLink is a symbolic link, which a rename would replace.
	DirOutdated                 // DirOutdated is a data directory of a cluster that a major upgrade has replaced.
	dirUnread                   // dirUnread is a data directory whose control file has yet to be read.
)

// Target holds the facts about the data directory and the host of the node to recover.
type Target struct {
	Directory        DirState
	Major            int    // Major is read from PG_VERSION. It is 0 if unknown.
	SystemIdentifier string // SystemIdentifier is set only for DirReadable.
	Volume           volume // Volume is the file system on which the new data directory would be built.
	HasConfig        bool   // HasConfig is set if the node's own postgresql.conf is known.
	ConfigFile       string // ConfigFile is the path of that file if it is outside the data directory.
	// Unused is set for another cluster in which nothing has been created, like the one that a package installs.
	Unused bool
	Setup  Setup
	// ForeignHistory is a history file of the cluster before a major upgrade that the node's archive has, or "".
	ForeignHistory string
	// Leftovers lists the old data directories of earlier recoveries.
	Leftovers  []string
	KeptInside string // KeptInside is one of them that lies inside the data directory, or "".
	// TablespaceDirs has an entry for each of SourceServer.Tablespaces, in the same order, and possibly
	// a last one for pg_wal.
	TablespaceDirs []TablespaceDir
	Links          map[uint32]string // Links maps the OIDs of the node's tablespaces to their paths.
	Running        bool              // Running is set if a server runs in the directory, so its WAL may grow.
	// DirMismatch explains why the configured directory does not belong to the node's server, or is "".
	DirMismatch string
	// InPlace is set if the directory must be swapped in place (host.NeedsInPlaceSwap).
	InPlace    bool
	Incomplete string    // Incomplete is the result of incompleteReason.
	WAL        *WALState // WAL is nil if the node's WAL could not be read.
	WALError   string    // WALError is the reason why WAL is nil.
	// MissingFiles lists lost relation files, relative to the data directory. It matters only for
	// Follow.
	MissingFiles   []string
	TruncatedFiles []string // TruncatedFiles lists the relation files that are too short.
	Forked         bool     // Forked is copied from cluster.NodeState.
	// RebuildBegun is set if a rebuild has begun to replace the directory, and has not finished.
	RebuildBegun bool
	// LastCommit is the time of the last commit that only the node has.
	LastCommit time.Time
	// NoOwnCommits is set if the node is proven to have no commit that the primary lacks.
	NoOwnCommits bool
	OwnCommits   string // OwnCommits describes the commits in the WAL that only the node has.
	// OwnArchive is set if the node has a restore_command of its own.
	OwnArchive bool
	Archive    Archive
	WALStore   Archive // WALStore lists the WAL that the node can stream from pgherd.
}

// Plan chooses the procedure. It returns Undecided if there are obstacles or if some facts are still
// missing.
func Plan(f Facts) (Procedure, []report.Finding) {
	obstacles := topologyObstacles(f)
	if len(obstacles) == 0 {
		obstacles = append(obstacles, sourceObstacles(f)...)
	}
	if len(obstacles) == 0 && f.PrimaryServer != nil {
		obstacles = append(obstacles, primaryObstacles(f)...)
	}
	if len(obstacles) == 0 && f.Target != nil {
		obstacles = append(obstacles, targetObstacles(f)...)
	}
	if len(obstacles) > 0 || f.PrimaryServer == nil || f.Target == nil {
		return Undecided, obstacles
	}
	procedure, obstacles := chooseProcedure(f)
	if len(obstacles) == 0 {
		obstacles = dataLossObstacles(f)
	}
	switch procedure {
	case Rewind:
		obstacles = append(obstacles, rewindObstacles(f)...)
	case Rebuild:
		obstacles = append(obstacles, rebuildObstacles(f)...)
	}
	if len(obstacles) > 0 {
		return Undecided, obstacles
	}
	return procedure, nil
}

// diagnose is Diagnose, except that it avoids a rewind that would discard commits which must be kept, and
// that only an operator may reuse a directory which was to be replaced.
func (f Facts) diagnose() (Procedure, string) {
	best, reason := Diagnose(f.PrimaryServer, f.Target)
	if best != Rebuild && f.Target.RebuildBegun && f.Options.automatic() {
		return Rebuild, "a rebuild of the node has not finished, and its old data directory may be damaged"
	}
	if best == Rewind && setsAsideLateCommits(f) {
		return Rebuild, reason + "; " + reasonLateCommits
	}
	if best == Rewind && setsAsideLostCommits(f) {
		return Rebuild, reason + "; the node may have the only copy of commits that the failover has lost, so its data directory is kept"
	}
	if best == Rewind && f.Target.KeptInside != "" {
		return Rebuild, reason + "; a rewind would erase " + f.Target.KeptInside + ", which an earlier recovery has kept"
	}
	if best == Rewind && f.Options.KeepOld && f.Options.Procedure == Undecided {
		return Rebuild, reason + "; a rewind would overwrite the directory that keep_old is to keep"
	}
	return best, reason
}

// unusedOptions returns a warning about the options that procedure p ignores, or "".
func (f Facts) unusedOptions(p Procedure) string {
	var names []string
	if f.Options.Source != cluster.NoNode && p == Follow {
		names = append(names, "source")
	}
	if f.Options.MaxRate != "" {
		names = append(names, "max_rate")
	}
	if f.Options.KeepOld {
		names = append(names, "keep_old")
	}
	if names == nil || p == Rebuild {
		return ""
	}
	return fmt.Sprintf("warning: the procedure %s ignores %s; RECOVER NODE %d REBUILD does not",
		p, strings.Join(names, " and "), f.Node.ID)
}

// chooseProcedure accepts the procedure that the operator requested, unless it could not recover the
// node. Without a request it uses the result of Diagnose.
func chooseProcedure(f Facts) (Procedure, []report.Finding) {
	best, reason := f.diagnose()
	wanted := f.Options.Procedure
	switch {
	case f.Options.automatic() && best > f.Options.Limit:
		return Undecided, oneObstacle(fmt.Sprintf("node %d needs a %s, but automatic recovery is limited to %s: %s", f.Node.ID, best, f.Options.Limit, reason),
			fmt.Sprintf("run RECOVER NODE %d", f.Node.ID))
	case wanted == Undecided && f.Target.Incomplete == reasonRestored:
		return Undecided, oneObstacle(fmt.Sprintf("node %d would have to be rebuilt: %s", f.Node.ID, reasonRestored),
			fmt.Sprintf("start its server, and pgherd uses the node as soon as it streams; or run RECOVER NODE %d REBUILD", f.Node.ID))
	case wanted == Undecided, wanted == best:
		return best, nil
	case wanted == Rebuild:
		return Rebuild, nil
	}
	return Undecided, oneObstacle(fmt.Sprintf("%s cannot recover node %d: %s", wanted, f.Node.ID, reason),
		fmt.Sprintf("use %s, or let pgherd choose the procedure", best))
}

// topologyObstacles returns the obstacles that the topology snapshot shows, without contacting any
// node. Each one makes the later checks meaningless, so it returns at most one.
func topologyObstacles(f Facts) []report.Finding {
	n := f.Node
	switch {
	case f.RequestedNode < 0 || int(f.RequestedNode) >= f.NodeCount:
		return oneObstacle(fmt.Sprintf("node %d does not exist", f.RequestedNode),
			fmt.Sprintf("nodes are numbered from 0 to %d", f.NodeCount-1))
	case f.Primary.ID == cluster.NoNode:
		return oneObstacle("there is no primary to copy from", "wait for a failover to end, start the server of the last primary, or run PROMOTE NODE first")
	case f.Primary.ID == n.ID:
		return oneObstacle(fmt.Sprintf("node %d is the primary", n.ID), "run PROMOTE NODE for another node first")
	case !n.Access.HasHostAccess() && f.Options.Procedure != TwoStage:
		return oneObstacle(fmt.Sprintf("node %d has access %s, so pgherd cannot stop, rebuild or start it", n.ID, n.Access), accessHint(n.Access))
	case n.DataDirectory == "":
		return oneObstacle(fmt.Sprintf("node %d has no data_directory", n.ID), "set data_directory of the node in the configuration")
	case n.Host == f.Primary.Host && n.DataDirectory == f.Primary.DataDirectory:
		return oneObstacle(fmt.Sprintf("node %d and the primary, node %d, are configured with the same data_directory", n.ID, f.Primary.ID),
			"correct data_directory in the configuration")
	case f.Options.automatic() && (n.Detached || f.Paused): // This may have begun during the preflight.
		return oneObstacle(fmt.Sprintf("node %d is detached, or failover is paused", n.ID), fmt.Sprintf("run RECOVER NODE %d", n.ID))
	case len(f.CopiedBy) > 0:
		return beingCopiedObstacle(n.ID, f.CopiedBy[0])
	case isHealthy(n) && !f.Options.Force:
		return oneObstacle(fmt.Sprintf("node %d is %s and streaming, so it needs no recovery", n.ID, n.Status),
			fmt.Sprintf("run RECOVER NODE %d FORCE to recover it anyway", n.ID))
	}
	return nil
}

// isHealthy is false for a standby that streams from a WAL store, which a recovery points at the primary.
func isHealthy(n cluster.NodeState) bool {
	return n.Status.InService() && n.PGUp && n.ReplicationState == "streaming" && n.Upstream != cluster.NoNode
}

func primaryObstacles(f Facts) (obstacles []report.Finding) {
	s, p := f.PrimaryServer, f.Primary.ID
	add := func(bad bool, problem, hint string) {
		if bad {
			obstacles = append(obstacles, report.Finding{Problem: problem, Hint: hint})
		}
	}
	obstacles = append(obstacles, s.MissingRights...)
	add(s.InRecovery, fmt.Sprintf("node %d is in recovery, although pgherd considers it the primary", p),
		"wait until SHOW POOL_NODES shows a primary")
	add(s.ReplicationError != "" && len(s.MissingRights) == 0, fmt.Sprintf("node %d refused a replication connection: %s", p, s.ReplicationError),
		hintAllowReplication)
	add(s.FreeSenders < 1, fmt.Sprintf("node %d has no free WAL sender", p), hintMoreSenders)
	add(s.FreeSlots < 1 && !s.HasSlot, fmt.Sprintf("node %d has no free replication slot", p),
		"drop unused slots or raise max_replication_slots (needs a restart)")
	return obstacles
}

func targetObstacles(f Facts) (obstacles []report.Finding) {
	s, t, n := f.PrimaryServer, f.Target, f.Node
	add := func(bad bool, problem, hint string) {
		if bad {
			obstacles = append(obstacles, report.Finding{Problem: problem, Hint: hint})
		}
	}
	add(t.DirMismatch != "", t.DirMismatch, "correct data_directory or access in the configuration")
	add(t.Directory == DirOther, fmt.Sprintf("%s of node %d contains files but is not a PostgreSQL data directory", n.DataDirectory, n.ID),
		"correct data_directory, or move the files away")
	add(t.Directory == DirLink, fmt.Sprintf("%s of node %d is a symbolic link", n.DataDirectory, n.ID),
		"set data_directory to the target of the link")
	add(t.Directory == DirOutdated && f.Options.automatic(), fmt.Sprintf("node %d has the data from before the major upgrade", n.ID),
		fmt.Sprintf("run RECOVER NODE %d REBUILD", n.ID))
	add(t.Directory == DirOutdated && strings.HasPrefix(t.ConfigFile, fmt.Sprintf("/etc/postgresql/%d/", t.Major)),
		fmt.Sprintf("node %d belongs to a Debian cluster of PostgreSQL %d, whose service could not start PostgreSQL %d", n.ID, t.Major, s.Major),
		fmt.Sprintf("stop and disable it, set data_directory to a new directory such as /var/lib/postgresql/%d/main, and RELOAD", s.Major))
	add(t.Directory != DirOutdated && t.Major != 0 && t.Major != s.Major, fmt.Sprintf("node %d has PostgreSQL %d, but the primary has PostgreSQL %d", n.ID, t.Major, s.Major),
		"install the primary's major version on the node and move the old data directory away")
	add(t.Unused && f.Options.Procedure != Rebuild, fmt.Sprintf("%s of node %d belongs to another cluster, which has no tables", n.DataDirectory, n.ID),
		fmt.Sprintf("run RECOVER NODE %d REBUILD to replace it", n.ID))
	add(t.Directory == DirReadable && t.SystemIdentifier != s.SystemIdentifier && !t.Unused,
		fmt.Sprintf("%s of node %d belongs to another cluster (system identifier %s, but the primary has %s)", n.DataDirectory, n.ID, t.SystemIdentifier, s.SystemIdentifier),
		"correct data_directory, or stop the server there and move its directory away")
	return obstacles
}

const hintMoreSenders = "raise max_wal_senders (needs a restart) or end unused replication connections"

// rebuildObstacles returns the obstacles that apply only to a rebuild.
func rebuildObstacles(f Facts) (obstacles []report.Finding) {
	s, t, n, p := f.SourceServer, f.Target, f.Node, f.Source.ID
	add := func(bad bool, problem, hint string) {
		if bad {
			obstacles = append(obstacles, report.Finding{Problem: problem, Hint: hint})
		}
	}
	if f.ByCommand {
		add(f.Options.MaxRate != "", "max_rate cannot limit recovery.copy_command", fmt.Sprintf("omit max_rate, or add source = %d to copy the primary", p))
	} else {
		add(s.FreeSenders < 2, fmt.Sprintf("node %d has %d free WAL senders, but a base backup needs 2", p, s.FreeSenders), hintMoreSenders)
		obstacles = append(obstacles, unreadableFileObstacles(f)...)
	}
	obstacles = append(obstacles, spaceObstacles(f)...)
	obstacles = append(obstacles, tablespaceObstacles(f, t.TablespaceDirs)...)
	add(t.ForeignHistory != "", fmt.Sprintf("the restore_command of node %d finds %s of the cluster before the upgrade, so the node would not start", n.ID, t.ForeignHistory),
		"give the new cluster an empty archive, in archive_command and restore_command")
	add(!t.HasConfig && s.ConfigOutside && !t.Setup.Cluster, fmt.Sprintf("node %d would have no postgresql.conf: it has none of its own, and that "+
		"of node %d is outside the data directory", n.ID, p),
		"create the standby with pg_basebackup, and give it a configuration")
	return obstacles
}

// spaceNeeded returns the disk space for a base backup: the size of the databases plus a tenth for WAL
// and growth.
func spaceNeeded(databases int64) int64 { return databases + databases/10 }

func spaceHint(leftovers []string) string {
	if len(leftovers) == 0 {
		return "free some space on that file system"
	}
	return "free some space; directories from earlier recoveries still exist: " + strings.Join(leftovers, ", ")
}

func accessHint(a cluster.Access) string {
	if a == cluster.AccessSQL {
		return "use recovery scripts: set recovery.recovery_1st_stage_command, and do not request another procedure"
	}
	return "set access and data_directory of the node in the configuration"
}

func oneObstacle(problem, hint string) []report.Finding {
	return []report.Finding{{Problem: problem, Hint: hint}}
}
