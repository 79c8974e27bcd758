package walstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/recovery/walreceiver"
	"github.com/pgherd/pgherd/recovery/walsender"
	"github.com/pgherd/pgherd/sql"
)

// Receive stores the WAL of the server that find returns until ctx ends or, if end is not 0, until the
// WAL reaches end.
func Receive(ctx context.Context, w config.WAL, end cluster.LSN, find func(context.Context) (walreceiver.Upstream, error), access walsender.Access, log hclog.Logger) error {
	k, err := openStore(w, walreceiver.Config{End: end}, find, access, log)
	if err != nil {
		return err
	}
	return k.run(ctx, func(ctx context.Context, a *walreceiver.Archiver) error { return a.Run(ctx) })
}

// nodeRole is a node's answer to the query for its role and timeline.
type nodeRole struct {
	node     cluster.Node
	standby  bool
	timeline int64
	err      error
}

// FindPrimary queries all nodes in parallel and returns the primary. If several nodes accept writes,
// it chooses the one on the newest timeline, which was promoted last.
func FindPrimary(ctx context.Context, nodes []cluster.Node, monitor cluster.Credentials, name string) (walreceiver.Upstream, error) {
	answers := make([]nodeRole, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { answers[i] = queryNodeRole(ctx, n, monitor) })
	}
	wg.Wait()
	best, err := newestPrimary(answers)
	if err != nil {
		return walreceiver.Upstream{}, err
	}
	info := best.OwnConninfo(monitor).With("application_name", name).With("connect_timeout", "10")
	return walreceiver.Upstream{Name: fmt.Sprintf("node %d (%s)", best.ID, best.Address()), Conninfo: info.String()}, nil
}

func queryNodeRole(ctx context.Context, n cluster.Node, monitor cluster.Credentials) (s nodeRole) {
	_ = monitor.AwaitPassword(ctx, n) // Without a password, the refusal reports the cause.
	ctx, cancel := sleep.WhileAnswered(ctx, 5*time.Second)
	defer cancel()
	s.node = n
	conn, err := node.Connect(ctx, n, monitor, node.Purpose{})
	if err != nil {
		s.err = fmt.Errorf("node %d (%s): %w", n.ID, n.Address(), monitor.LoginFailed(n, err))
		return s
	}
	defer conn.Close(ctx)
	s.err = conn.QueryRow(ctx, sql.RoleAndTimeline).Scan(&s.standby, &s.timeline)
	return s
}

// newestPrimary returns the primary on the newest timeline. It fails if two primaries share that
// timeline.
func newestPrimary(answers []nodeRole) (cluster.Node, error) {
	var best []nodeRole
	failures := []error{errors.New("no node is a primary")}
	for _, s := range answers {
		switch {
		case s.err != nil:
			failures = append(failures, s.err)
		case s.standby:
		case len(best) == 0 || s.timeline > best[0].timeline:
			best = []nodeRole{s}
		case s.timeline == best[0].timeline:
			best = append(best, s)
		}
	}
	switch len(best) {
	case 0:
		return cluster.Node{}, errors.Join(failures...)
	case 1:
		return best[0].node, nil
	}
	return cluster.Node{}, fmt.Errorf("nodes %d and %d are both primaries on timeline %d; stop the one that should not be the primary",
		best[0].node.ID, best[1].node.ID, best[0].timeline)
}
