package failover

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
)

// fetchTimeout is how long a standby may take to get its first or next WAL from another standby.
const fetchTimeout = 4 * time.Second

// walSource is a WAL store or a standby that has WAL for a frozen standby.
type walSource struct {
	kind, name string
	conninfo   cluster.Conninfo
	end        cluster.LSN
	timeout    time.Duration // timeout limits the time without progress.
}

func (r *runner) fetchFromStore(ctx context.Context, c *pgx.Conn, a decide.Action) error {
	o := decide.OptionsOf[decide.ReplayOptions](a)
	var address string
	if err := c.QueryRow(ctx, sql.ClientAddress).Scan(&address); err != nil {
		return err
	}
	conninfo := r.storeConninfo(o.Store, address).With("application_name", r.node(a.Node).Name)
	return r.fetch(ctx, c, a, walSource{"the WAL store", o.Store.Name, conninfo, o.Store.End, r.actionTimeout(a)})
}

// fetchFromStandby executes decide.Fetch. It succeeds if the node is frozen again, with or without the WAL.
func (r *runner) fetchFromStandby(ctx context.Context, a decide.Action) (decide.Result, error) {
	o := decide.OptionsOf[decide.FollowOptions](a)
	conninfo, failure := cluster.ParseConninfo(r.conninfoFor(a, r.peerNode(ctx, a.To), o.Conninfo))
	ctx, cancel := sleep.WhileAnswered(ctx, freezeTimeout)
	defer cancel()
	if failure == nil {
		from := walSource{"another standby", a.To.Label(), conninfo.Without("target_session_attrs"), o.UpTo, fetchTimeout}
		failure = r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error { return r.fetch(ctx, c, a, from) })
	}
	if failure == nil {
		return r.collect(ctx, a)
	}
	if r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error { return r.awaitReceiverStopped(ctx, c, a) }) != nil {
		return decide.Result{}, failure
	}
	found, err := r.collect(ctx, a)
	found.Warning = fmt.Sprintf("could not fetch WAL from node %d; see the server log of node %d: %v", a.To, a.Node, failure)
	return found, err
}

// fetch makes a frozen standby stream its missing WAL, and freezes it again.
func (r *runner) fetch(ctx context.Context, c *pgx.Conn, a decide.Action, from walSource) error {
	began, id := time.Now(), a.Node
	var slot string
	err := c.QueryRow(ctx, sql.PrimarySlotName).Scan(&slot)
	if err != nil {
		return err
	}
	r.log.Info("standby is fetching missing WAL from "+from.kind, "node", id, "from", from.name, "to", from.end)
	follow := map[string]string{"primary_slot_name": "", "primary_conninfo": from.conninfo.String()}
	change, cancel := uninterrupted(ctx)
	defer cancel()
	if err = r.alterSystem(change, c, id, follow); err == nil {
		err = r.awaitReceived(ctx, c, id, from)
	}
	restore := func(ctx context.Context, c *pgx.Conn) error {
		return r.alterSystem(ctx, c, id, map[string]string{"primary_conninfo": "", "primary_slot_name": slot})
	}
	if err != nil { // The next action would otherwise keep the source's login, and lose the slot. The error may have closed c.
		ctx, cancel := uninterrupted(ctx)
		defer cancel()
		return errors.Join(err, r.withNewConn(ctx, id, func(c *pgx.Conn) error { return restore(ctx, c) }))
	}
	change, cancel = uninterrupted(ctx)
	defer cancel()
	if err := restore(change, c); err != nil {
		return err
	}
	r.log.Info("standby fetched missing WAL from "+from.kind, "node", id, "after", time.Since(began).Round(time.Millisecond))
	return r.awaitReceiverStopped(ctx, c, a)
}

// awaitReceived waits until a standby has the source's WAL. It connects only after it has replayed its own.
func (r *runner) awaitReceived(ctx context.Context, c *pgx.Conn, id cluster.NodeID, from walSource) error {
	wake, replay := newWakeTimer(), r.newReplayWatch(id)
	return waitUntil(ctx, fmt.Sprintf("waiting for WAL up to %s from %s (%s)", from.end, from.kind, from.name), func() (bool, error) {
		if at, err := queryLSN(ctx, c, sql.ReceivedLSN); err != nil || at >= from.end {
			return true, err
		}
		switch _, event, err := replay.poll(ctx, c); {
		case err != nil:
			return false, err
		case time.Since(replay.movedAt) > from.timeout:
			return false, errNoProgress
		case event == retryWaitEvent && wake.isDue():
			return false, endRetryWait(ctx, c)
		}
		return false, nil
	})
}

// storeConninfo returns the connection string for a WAL store. address is where the node sees pgherd
// connect from, and is used if the store has no host of its own.
func (r *runner) storeConninfo(k *decide.StoredWAL, address string) cluster.Conninfo {
	if k.Host != "" {
		address = k.Host
	}
	creds := r.config.Load().Monitor
	return cluster.Conninfo{}.With("host", address).With("port", k.Port).With("user", creds.User).With("password", creds.PasswordFor(cluster.Node{Host: address})).
		With("sslmode", "prefer").With("connect_timeout", "5")
}
