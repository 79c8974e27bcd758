package failover

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
)

// Deps holds the engine's dependencies.
type Deps struct {
	Topology  *cluster.Topology
	Store     Store
	StateDir  string       // StateDir is where Store writes, for messages.
	Writable  func() error // Writable returns why Store could not save. It may be nil.
	Log       hclog.Logger
	Instances func(cluster.NodeID) (Instance, error) // Instances returns an error for a node with access none.
	Sessions  Sessions                               // Sessions is nil if there are no sessions to wait for.
	InUse     func(cluster.NodeID) bool              // InUse reports whether this process has server connections to a node. It may be nil.
	Fleet     Fleet                                  // Fleet is nil if this instance runs alone.
	// Members returns the size of the fleet, including this member. It is nil without a fleet.
	Members      func() int
	MemberAccess MemberAccess    // MemberAccess is nil without a fleet.
	WALStores    WALStores       // WALStores is nil if pgherd stores no WAL.
	Events       *cluster.Events // Events receives the engine's events. It may be nil.
}

// Instance controls a node's data directory and server programs. *host.Instance implements it.
type Instance interface {
	Host() host.Host
	Start(ctx context.Context) error
	Stop(ctx context.Context, mode host.StopMode) error
	StopWrites(ctx context.Context, grace time.Duration) (host.StopResult, error)
	Running() (bool, error)
	AwaitExit(ctx context.Context) (running bool, err error)
	DiskWork(ctx context.Context) string
	PauseArchiver(ctx context.Context) error
	CheckUnit(ctx context.Context) (host.UnitProblem, error)
	TakeWarning() string
	Reach(ctx context.Context) error
	RecoveryTarget(ctx context.Context) (string, error)
	Control(ctx context.Context) (host.Control, error)
	StartMode() (host.StartMode, error)
	// OwnsBackend reports whether conn's server runs in this data directory.
	OwnsBackend(ctx context.Context, conn *pgx.Conn) (bool, error)
	// ServerOf returns the instance on the same host in which conn's server runs.
	ServerOf(ctx context.Context, conn *pgx.Conn, systemID string) (*host.Instance, error)
	SystemIdentifier() (string, error)
	SaveStartOptions() error
	RestoreStartOptions() error
	Flush(ctx context.Context) error
	StartBlocked() bool
	// CheckRestartable returns why the server would not start again, or nil.
	CheckRestartable(ctx context.Context) error
	ReadSetting(ctx context.Context, name string) (string, error) // ReadSetting returns the value for the next start.
	InstalledVersion(ctx context.Context) (major, minor int, err error)
	ShutdownLSN(ctx context.Context) (cluster.LSN, error)
	PrimaryConninfo(ctx context.Context) (string, error)
	ConfigureStandby(primaryConninfo, slot string) error
	AlterSystem(ctx context.Context, set map[string]string, remove ...string) (changed bool, err error)
	Promote(ctx context.Context) error
	Configure(set map[string]string, remove ...string) error // Configure changes settings while the server is stopped.
	RestoreSettings(ctx context.Context, values map[string]string) error
	EndSession(ctx context.Context, pid int) error
	TryReplication(ctx context.Context, info cluster.Conninfo) error
	OldDirectories() ([]string, error)
	SavedWAL() ([]string, error)
	// FreeSpace returns the free bytes on the data or WAL disk, whichever has less.
	FreeSpace() (uint64, error)
	// FindInaccessibleFile returns a file in the data directory that the server cannot access, or "".
	FindInaccessibleFile(ctx context.Context) (file string, err error)
}

// Store persists the engine's decisions across restarts. *statedir.Store implements it. Calls of Save
// do not overlap.
type Store interface {
	Load() cluster.Record
	Save(cluster.Record) error // Save returns once the record is durable.
}

// WALStores gives access to the copies of the cluster's WAL that pgherd keeps on its own host, or on
// any member's host in a fleet. Commits may wait for the stores as for synchronous standbys. A standby
// fetches the WAL that it lacks from a store before it is promoted.
//
// A failover seals every store: the store promises to acknowledge nothing more to the old primary. If
// commits wait for w of n stores, the failover then sees every acknowledged commit provided that fewer
// than w stores are missing (see checkQuorum in package decide).
type WALStores interface {
	decide.StoreInfo
	// Seal makes the stores promise to acknowledge nothing under a cluster snapshot with a lower seal
	// count, even after a restart. It returns the contents of the stores that promised.
	Seal(ctx context.Context, number uint64) []decide.StoredWAL
}

// Sessions is the engine's interface to the client sessions.
type Sessions interface {
	// Quiesce waits until no session has a transaction on node. In a fleet, that includes the sessions
	// of the other members.
	Quiesce(ctx context.Context, node cluster.NodeID) error
}

// Fleet is the leader's interface to the other members.
type Fleet interface {
	Authority() error    // Authority returns an error if this member no longer leads and must not change the nodes.
	Hurry()              // Hurry asks for the members' next health reports without delay.
	Yield(member string) // Yield transfers leadership to the named member.
}
