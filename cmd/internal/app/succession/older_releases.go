package succession

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
)

// DetachedNodes returns the detached nodes of the old process's default cluster. Release 0.7.0 does not save them if others
// manage the cluster.
func (p *Predecessor) DetachedNodes() []cluster.NodeState {
	if p == nil {
		return nil
	}
	snap, err := decodeSnapshot(p.state.Picture)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(snap.Nodes, func(n cluster.NodeState) bool { return !n.Detached || n.Status == cluster.Unused })
}

// The functions in this file make up for the faults of an old process of release 0.6.0 or earlier.

// unblockPorts repairs the HTTP and PCP sockets, which such a process makes blocking when it sends them. If a client
// has connected since, that process waits in accept(2), and would freeze when it closes the port. One more connection
// ends that wait. It cannot go to this process, which does not accept any yet.
func (p *Predecessor) unblockPorts(log hclog.Logger) {
	for s, fd := range p.sockets {
		if s.For == forClients || s.For == forProxies || s.For == forFleet {
			continue
		}
		if err := unblock(fd); err != nil {
			log.Warn("could not connect to a port of the old process; if that process hangs, connect to the port once",
				"address", s.Address, "error", err)
		}
	}
}

func unblock(fd int) error {
	own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(own), "port")
	defer f.Close()
	l, err := net.FileListener(f) // This makes the socket non-blocking.
	if err != nil {
		return err
	}
	defer l.Close()
	conn, err := net.DialTimeout(l.Addr().Network(), l.Addr().String(), time.Second)
	if err != nil {
		return err
	}
	return conn.Close()
}

// checkSuspend replaces callSuspend and callUnsuspend, because such a process cannot suspend its clients. That matters
// only if it has one that the call concerns.
func (p *Predecessor) checkSuspend(ctx context.Context, c takeoverCall) error {
	if c.Do == callUnsuspend {
		return nil
	}
	r, err := p.call(ctx, takeoverCall{Do: callClients, Cluster: c.Cluster})
	if slices.ContainsFunc(r.Clients, func(x report.Client) bool { return c.Database == "" || x.Database == c.Database }) {
		return fmt.Errorf("the old process %d (pgherd %s) cannot suspend its clients; use PAUSE, or wait until they have reconnected",
			p.state.PID, p.state.Version)
	}
	return err
}

// stopWhenEmpty asks the old process to shut down once only console sessions keep it running. Their commands would
// miss the clients, and nothing else makes such a process end them.
func (p *Predecessor) stopWhenEmpty(ctx context.Context) {
	if !p.state.Siblings { // That version cannot be asked.
		return
	}
	const interval, intervalPerClient = 500 * time.Millisecond, time.Millisecond // Listing many clients is costly.
	clusters := append(slices.Collect(maps.Keys(p.state.Further)), config.DefaultCluster)
	for clients := 0; sleep.For(ctx, interval+time.Duration(clients)*intervalPerClient); {
		clients = 0
		for _, name := range clusters {
			r, err := p.call(ctx, takeoverCall{Do: callClients, Cluster: name})
			if err != nil {
				return
			}
			clients += len(r.Clients)
		}
		if clients == 0 && p.enqueue(message{ShuttingDown: true}) {
			return
		}
	}
}
