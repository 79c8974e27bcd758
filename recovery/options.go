package recovery

import "github.com/pgherd/pgherd/internal/cluster"

// Options specifies how to recover a node. Use DefaultOptions to create them.
type Options struct {
	Procedure Procedure // Procedure is Undecided to let Diagnose choose.
	// Limit is the most invasive procedure that an automatic recovery may use. It is Undecided for a
	// recovery that an operator started.
	Limit   Procedure
	Force   bool           // Force also recovers a node that is in service and streaming.
	Source  cluster.NodeID // Source is the standby to copy from, or NoNode for the primary.
	MaxRate string         // MaxRate overrides Config.MaxRate unless it is "".
	KeepOld bool           // KeepOld keeps the former data directory even without Config.KeepOld.

	noFallbackRebuild bool // noFallbackRebuild allows a rebuild only if Diagnose asks for one.
}

// DefaultOptions returns the options for a recovery with procedure p and the configured defaults.
func DefaultOptions(p Procedure) Options { return Options{Procedure: p, Source: cluster.NoNode} }
