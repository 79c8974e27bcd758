package fleet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/hashicorp/raft"
)

// raftNode is a running Raft instance with its files and the fleet port.
type raftNode struct {
	*raft.Raft
	*storage
	port      *port
	transport *guardedTransport
	entries   timedLog
	votes     *retryingStore // votes wraps store for the term and the vote, which Raft must be able to save.

	obsolete     context.Context // obsolete ends when the fleet turns out to have continued without this state.
	markObsolete context.CancelFunc
}

// raft returns the member's Raft instance. Its methods remain usable after it has been closed.
func (m *Member) raft() *raftNode { return m.node.Load() }

// startRaft binds the fleet port and starts Raft from the member's files, or without them if discard is set.
func (m *Member) startRaft(discard bool) (err error) {
	n := &raftNode{storage: newStorage(m.Config, m.Log)}
	n.obsolete, n.markObsolete = context.WithCancel(context.Background())
	if n.port, err = openPort(m.network, m.Listen, m.Members[m.Name], m.tls, m.Log); err != nil {
		return err
	}
	if err = n.openState(discard, m.Store.Missing()); err == nil {
		m.stateless.Store(n.isKeySet(keyStateless))
		n.votes, n.entries.LogStore = newRetryingStore(n.store, m.Log), n.store
		// Send one request at a time. Raft's pipeline can hang forever when a follower rejects one of its
		// requests, and there is little to send anyway.
		network := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: n.port, MaxPool: 2, MaxRPCsInFlight: 1, Timeout: time.Second, Logger: n.config.Logger})
		n.transport = &guardedTransport{network, m, n, make(chan raft.RPC)}
		n.Raft, err = raft.NewRaft(n.config, m.records, &n.entries, n.votes, n.snapshots, n.transport)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("fleet state in %s: %w", m.Dir, err), n.close())
	}
	m.node.Store(n)
	if all := m.agreedMembers(); len(all) > 0 && !maps.Equal(all, m.Members) {
		m.Log.Warn("fleet.members differs from the fleet's agreed membership; using the agreed membership", "file", roster(m.Members).addresses(), "fleet", all.addresses())
	}
	return nil
}

func (n *raftNode) close() (err error) {
	if n.Raft != nil {
		n.votes.close()
		err = n.Shutdown().Error()
	}
	if n.transport != nil {
		err = errors.Join(err, n.transport.Close())
	}
	return errors.Join(err, n.port.Close(), n.closeFiles())
}
