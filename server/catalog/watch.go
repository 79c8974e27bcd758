package catalog

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/sql"
)

// The hashes of a large catalog cost time in proportion to its size. A routine check first tries the server's counts of
// the rows that have changed in the system catalogs, which cost no page at all. A backend may keep its counts to itself
// for ten seconds, or until it exits. They therefore stand in for the hashes only while no backend has worked in the
// database but those of pgherd, whose DDL is known.

// maxWatchTime is how long the counts stand in for the hashes, which also notice a reset of the statistics.
const maxWatchTime = time.Minute

// watch is what the counts were just before the last complete read. Its zero value proves nothing.
type watch struct {
	source  string // source is the result of source.identity.
	began   time.Time
	since   string // since is the server's time.
	count   int64  // count is negative if the server cannot provide it.
	reading Reading
}

// readWatch reads the counts. It must precede the read's transaction.
func readWatch(ctx context.Context, conn *pgconn.PgConn, from source) (w watch, err error) {
	w = watch{source: from.identity(), began: time.Now(), count: -1}
	err = eachRow(ctx, conn, sql.CatalogChangeCount, nil, []any{&w.since, &w.count}, func() {})
	return w, ignoreServerError(err)
}

// covers reports whether the counts may stand in for a read of the source.
func (w *watch) covers(from source) bool {
	limit := maxWatchTime
	if from.target.Expire > 0 {
		limit = min(limit, from.target.Expire)
	}
	complete := w.reading.Large && w.reading.Check.Primary && !w.reading.Partial && !w.reading.Expired
	return from.target.Routine && complete && w.count >= 0 && w.source == from.identity() && time.Since(w.began) < limit
}

// strangersHaveWorked reports whether a backend that is not pgherd's may have counts that it has yet to publish.
func (w *watch) strangersHaveWorked(ctx context.Context, conn *pgconn.PgConn, from source) bool {
	busy, err := queryRows(ctx, conn, sql.CatalogBusyBackends, pgx.RowTo[int64], w.since, applicationName)
	for _, list := range from.target.OwnBackends {
		if len(busy) == 0 {
			break
		}
		own := list(ctx, from.node.ID)
		slices.Sort(own)
		busy = slices.DeleteFunc(busy, func(pid int64) bool {
			_, found := slices.BinarySearch(own, uint32(pid))
			return found
		})
	}
	return err != nil || len(busy) > 0
}
