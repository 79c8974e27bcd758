package failover

import (
	"context"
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
	if err := r.alterSystem(ctx, c, id, follow); err != nil {
		return err
	}
	polls := 0
	err = waitUntil(ctx, fmt.Sprintf("waiting for WAL up to %s from WAL store %s", from.End, from.Name), func() (bool, error) {
		polls++
		if polls%pollsPerReload == 0 {
			if _, err := c.Exec(ctx, sql.ReloadConfig); err != nil {
				return false, err
			}
		}
		at, err := queryLSN(ctx, c, sql.ReceivedLSN)
		return at >= from.End, err
	})
	if err != nil {
		return err
	}
	if err := r.alterSystem(ctx, c, id, map[string]string{"primary_conninfo": ""}); err != nil {
		return err
	}
	if err := awaitReceiverStopped(ctx, c); err != nil {
		return err
	}
	r.log.Info("standby fetched missing WAL from the WAL store", "node", id, "after", time.Since(began).Round(time.Millisecond))
	return r.alterSystem(ctx, c, id, map[string]string{"primary_slot_name": slot})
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
