package catalog

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// A database may have thousands of views, with rules of hundreds of kilobytes each. The functions and
// relations that a view uses are therefore read once for each version of the view, in batches, for at
// most viewReadBudget. Queries on views that are still unread go to the primary until a later read has
// covered them.

const (
	viewReadBudget = 2 * time.Second // viewReadBudget limits the time spent on views in one catalog read.
	// viewQueryTarget is the duration that the query for one batch of views should take. The batch size
	// is adjusted to between one and two times this.
	viewQueryTarget = 100 * time.Millisecond
)

// viewRow is a row of sql.CatalogViews.
type viewRow struct {
	rule    int64
	version string
	oid     uint32 // oid is that of the view.
}

// readViews reads new and changed views until the time budget is spent. s.unreadViews counts those that remain.
func (s *ReadState) readViews(ctx context.Context, conn *pgconn.PgConn, connect connector, rows []viewRow) (err error) {
	r := viewReader{state: s, missing: s.pruneViews(rows)}
	began := time.Now()
	err = r.read(ctx, conn, began.Add(viewQueryTarget))
	if err == nil && len(r.missing) > 0 {
		r.deadline = began.Add(viewReadBudget)
		r.startHelpers(ctx, connect)
		err = r.read(ctx, conn, r.deadline)
		r.helpers.Wait()
	}
	if err != nil {
		return err
	}
	s.unreadViews = len(r.missing)
	return s.readViewCode(ctx, conn)
}

// readViewCode analyzes the rules of the views that call a built-in function that is not harmless.
func (s *ReadState) readViewCode(ctx context.Context, conn *pgconn.PgConn) error {
	matters := func(f routing.Name) bool {
		return f.Schema == "pg_catalog" && s.analysis.ofExpression(callOf(f.Name, "unknown")).Harmless == nil
	}
	var rules []string
	for rule, v := range s.views {
		if v.code == nil && slices.ContainsFunc(v.view.Calls, matters) {
			rules = append(rules, strconv.FormatInt(rule, 10))
		}
	}
	if len(rules) == 0 {
		return nil
	}
	var trees []*string
	found, err := queryRows(ctx, conn, sql.CatalogRules, func(row pgx.CollectableRow) (rule int64, err error) {
		trees = append(trees, new(string))
		err = row.Scan(&rule, trees[len(trees)-1])
		return rule, err
	}, arrayLiteral(rules))
	if err == nil {
		err = translateTrees(ctx, conn, trees)
	}
	if err != nil {
		return err
	}
	for i, rule := range found {
		s.views[rule].code = s.analysis.ofExpression(*trees[i])
	}
	return nil
}

// pruneViews drops deleted and changed views from the cache, and returns the views that have to be
// read.
func (s *ReadState) pruneViews(rows []viewRow) (missing []viewRow) {
	before := s.views
	s.views = make(map[int64]*cachedView, len(rows))
	for _, v := range rows {
		if known := before[v.rule]; known != nil && known.version == v.version {
			s.views[v.rule] = known
		} else {
			missing = append(missing, v)
		}
	}
	return missing
}

// viewReader distributes the unread views among one or more connections.
type viewReader struct {
	state    *ReadState
	deadline time.Time
	helpers  sync.WaitGroup

	mu      sync.Mutex // mu guards missing and state.views.
	missing []viewRow
}

// startHelpers opens as many additional connections as helperSlots allows. They read views until
// r.deadline.
func (r *viewReader) startHelpers(ctx context.Context, connect connector) {
	for {
		select {
		case r.state.helperSlots <- struct{}{}:
			r.helpers.Go(func() {
				defer func() { <-r.state.helperSlots }()
				limited, cancel := context.WithDeadline(ctx, r.deadline)
				defer cancel()
				if conn, err := connect.open(limited); err == nil {
					// After an error, another connection or the next catalog read fetches the views.
					_ = r.read(ctx, conn, r.deadline)
					closeCatalogConn(conn)
				}
			})
		default:
			return
		}
	}
}

// read reads batches of views on one connection until none are left or the time end has passed.
func (r *viewReader) read(ctx context.Context, conn *pgconn.PgConn, end time.Time) error {
	for batchSize := 10; time.Now().Before(end); {
		rows := r.takeBatch(batchSize)
		if len(rows) == 0 {
			return nil
		}
		began := time.Now()
		views, err := readViewParts(ctx, conn, rows)
		r.storeBatch(rows, views)
		if err != nil {
			return err
		}
		if took := time.Since(began); took < viewQueryTarget {
			batchSize *= 2
		} else if took > 2*viewQueryTarget {
			batchSize = max(1, batchSize/2)
		}
	}
	return nil
}

func (r *viewReader) takeBatch(batchSize int) []viewRow {
	r.mu.Lock()
	defer r.mu.Unlock()
	batchSize = min(batchSize, len(r.missing))
	rows := r.missing[:batchSize:batchSize]
	r.missing = r.missing[batchSize:]
	return rows
}

// storeBatch caches the views that were read for rows. If views is nil, the read failed, and the rows
// are queued again.
func (r *viewReader) storeBatch(rows []viewRow, views map[int64]*cachedView) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if views == nil {
		r.missing = append(r.missing, rows...)
	}
	maps.Copy(r.state.views, views)
}

// readViewParts reads the functions and relations that the views use. The result is keyed by rule OID.
func readViewParts(ctx context.Context, conn *pgconn.PgConn, rows []viewRow) (map[int64]*cachedView, error) {
	views, rules := make(map[int64]*cachedView, len(rows)), make([]string, len(rows))
	for i, v := range rows {
		views[v.rule], rules[i] = &cachedView{version: v.version}, strconv.FormatInt(v.rule, 10)
	}
	_, err := queryRows(ctx, conn, sql.CatalogViewParts, func(row pgx.CollectableRow) (none struct{}, err error) {
		var rule int64
		var kind string
		var part routing.Name
		if err = row.Scan(&rule, &kind, &part.Schema, &part.Name); err == nil {
			views[rule].add(kind, part)
		}
		return none, err
	}, arrayLiteral(rules))
	if err != nil {
		return nil, err
	}
	return views, nil
}

func (v *cachedView) add(kind string, part routing.Name) {
	switch kind {
	case "call":
		v.view.Calls = append(v.view.Calls, part)
	case "relation":
		v.view.Relations = append(v.view.Relations, part)
	case "setting": // The part is an argument of current_setting.
		if !sqlparse.SameOnAllNodes(decodeRuleConstant(part.Name)) {
			v.view.Calls = append(v.view.Calls, routing.Name{Schema: part.Schema, Name: "current_setting"})
		}
	case "lock":
		v.view.Locks = true
	}
}

// decodeRuleConstant decodes a text constant as a rule stores it: a list of decimal byte values, of
// which the first four are the length.
func decodeRuleConstant(constant string) string {
	var text []byte
	for i, number := range strings.Fields(constant) {
		if c, err := strconv.Atoi(number); err == nil && i >= 4 {
			text = append(text, byte(c))
		}
	}
	return string(text)
}

// cachedView holds the functions and relations that one version of a view uses.
type cachedView struct {
	version string
	view    routing.CatalogView
	code    *routing.Code // code is nil unless the view may change the session through a built-in function.
}
