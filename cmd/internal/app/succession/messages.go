package succession

import (
	"errors"

	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/server/handover"
	"github.com/pgherd/pgherd/server/notify"
)

// takeoverProtocol is incremented for changes that older versions cannot understand. A pgherd does not
// hand over to a process with a different protocol version, but shuts down cleanly instead.
const takeoverProtocol = 1

var errUnexpectedMessage = errors.New("received an unexpected message")

// message is a message between the old and the new process. Most messages have one field set. gob
// matches fields by name, so the fields of this type and of the types in it must not be renamed.
type message struct {
	// Greeting requests a takeover.
	Greeting *greeting
	// Estate is the old process's answer to Greeting.
	Estate *takeoverState
	// Reigns says that the new process is ready to take control.
	Reigns bool
	// Yours is the old process's answer to Reigns.
	Yours *takeoverRelease

	// Client is a client that is handed over. Its socket comes with the message.
	Client *handover.Client
	Nodes  nodeAddresses // Nodes comes with Client, and gives meaning to its node numbers.
	// Audience asks the new process to LISTEN for clients that are about to move.
	Audience     *expectedSubscribers
	Listens      uint64 // Listens confirms the Audience message with this number.
	Picture      []byte // Picture is a cluster.Snapshot in JSON.
	Cancel       *cancelRequest
	Call         *takeoverCall
	Reply        *takeoverReply
	Lease        *fleet.SharedLease // Lease is the lease of a fleet member's new process.
	ShuttingDown bool               // ShuttingDown says that this process is shutting down.
}

// greeting is the first message of the new process.
type greeting struct {
	Protocol int
	Version  string
	PID      int
	Files    uint64 // Files is the new process's limit on open files.
	Siblings bool   // Siblings is set if it accepts callSibling.
	Pauses   bool   // Pauses is set if it accepts callPause and callResume.
	Member   string // Member is its fleet.name.
}

// takeoverState is the state that the old process hands over. The message carries the descriptor of the
// state_dir lock, followed by one descriptor for each entry of Sockets.
type takeoverState struct {
	Refused  string // Refused says why the takeover is refused. Sockets and the later fields are then unset.
	Ends     bool   // Ends says that the old process shuts down instead of handing over.
	Obeys    bool   // Obeys is set if the old process accepts calls.
	Siblings bool   // Siblings is set if those include callSibling and callCancelRequest.
	Member   bool   // Member is set if the old process passes on its place in a fleet.
	// Retires is set from release 0.7.0 on. older_releases.go deals with what earlier processes fail to do.
	Retires bool
	PID     int
	Version string
	Sockets []boundSocket
	// Picture is a cluster.Snapshot in JSON.
	Picture []byte
	// Learned has the credentials that the old process has learned from logins.
	Learned  users.Learned
	Paused   []string                // Paused lists the databases under PAUSE.
	Disabled []string                // Disabled lists the databases under DISABLE.
	Further  map[string]clusterState // Further has the same three fields for each further cluster.
}

// clusterState is the state of one cluster that the old process hands over.
type clusterState struct {
	Learned          users.Learned
	Paused, Disabled []string
}

// boundSocket identifies a listening socket that is handed over.
type boundSocket struct {
	For     string // For is forClients, forProxies, or the use of a ports.Socket.
	Address string // Address is written as in the configuration.
}

// takeoverRelease is the message with which the old process gives up control.
type takeoverRelease struct {
	LastID uint64 // LastID is the last session ID that the old process assigned.
	// MemberState and Snapshot are the state in which a fleet member has stopped.
	MemberState fleet.TakeoverState
	Snapshot    []byte
}

// expectedSubscribers announces LISTEN subscribers that will move to the new process. The confirmation
// repeats Number.
type expectedSubscribers struct {
	Number   uint64
	Audience notify.Subscribers
	Cluster  string
}

type cancelRequest struct {
	PID    uint32
	Secret []byte
}
