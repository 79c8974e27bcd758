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
)

// fetchFromStore makes a frozen standby stream its missing WAL from a WAL store, and freezes it again.
func (r *runner) fetchFromStore(ctx context.Context, c *pgx.Conn, id cluster.NodeID, from *decide.StoredWAL) error {
	began := time.Now()
	var address, slot string
	err := c.QueryRow(ctx, sql.ClientAddressAndSlot).Scan(&address, &slot)
	if err != nil {
		return err
	}
	r.log.Info("standby is fetching missing WAL from the WAL store", "node", id, "from", from.Name, "to", from.End)
	follow := map[string]string{"primary_slot_name": "", "primary_conninfo": r.storeConninfo(from, address).With("application_name", r.node(id).Name).String()}
	change, cancel := uninterrupted(ctx)
	defer cancel()
	if err = r.alterSystem(change, c, id, follow); err == nil {
		err = awaitReceived(ctx, c, from)
	}
	restore := func(ctx context.Context, c *pgx.Conn) error {
		return r.alterSystem(ctx, c, id, map[string]string{"primary_conninfo": "", "primary_slot_name": slot})
	}
	if err != nil { // The next action would otherwise keep the store's login, and lose the slot. The error may have closed c.
		ctx, cancel := uninterrupted(ctx)
		defer cancel()
		return errors.Join(err, r.withNewConn(ctx, id, func(c *pgx.Conn) error { return restore(ctx, c) }))
	}
	change, cancel = uninterrupted(ctx)
	defer cancel()
	if err := restore(change, c); err != nil {
		return err
	}
	r.log.Info("standby fetched missing WAL from the WAL store", "node", id, "after", time.Since(began).Round(time.Millisecond))
	return awaitReceiverStopped(ctx, c)
}

func awaitReceived(ctx context.Context, c *pgx.Conn, from *decide.StoredWAL) error {
	polls := 0
	return waitUntil(ctx, fmt.Sprintf("waiting for WAL up to %s from WAL store %s", from.End, from.Name), func() (bool, error) {
		if polls++; polls%pollsPerReload == 0 {
			if err := endRetryWait(ctx, c); err != nil {
				return false, err
			}
		}
		at, err := queryLSN(ctx, c, sql.ReceivedLSN)
		return at >= from.End, err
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
