package admin

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/wire"
)

// view is a table of live state that both SHOW and SELECT can read. withColumns sets its columns and rows.
type view struct {
	name          string // name is in lower case.
	help          string // help is a one-line description.
	notes         string // notes continues help in HELP and the manual. It is Markdown, and may be "".
	privilege     privilege
	style         style
	columns       []livesql.Column
	rows          rowsFunc
	costly        bool              // costly is set if computing the rows visits every connection.
	legacyColumns map[string]string // legacyColumns maps column names of PgBouncer before 1.25 to their current names.
	consoleRow    func() []any      // consoleRow returns the row that PgBouncer shows for its own console. It may be nil.
}

// asPgBouncer returns the view as it appears in the database pgbouncer. It appends the legacy columns,
// which some exporters read, and the console's row.
func (v view) asPgBouncer() view {
	rows := v.rows
	var from []int
	for _, name := range slices.Sorted(maps.Keys(v.legacyColumns)) {
		i := slices.IndexFunc(v.columns, func(c livesql.Column) bool { return c.Name == v.legacyColumns[name] })
		from = append(from, i)
		old := v.columns[i]
		old.Name = name
		v.columns = append(v.columns[:len(v.columns):len(v.columns)], old)
	}
	v.rows = func(ctx context.Context) ([][]any, error) {
		list, err := rows(ctx)
		if v.consoleRow != nil {
			list = append(list, v.consoleRow())
		}
		for r := range list {
			for _, i := range from {
				list[r] = append(list[r], list[r][i])
			}
		}
		return list, err
	}
	return v
}

// style selects how SHOW formats values in a view that imitates Pgpool-II or PgBouncer. SELECT always
// returns PostgreSQL's types.
type style int

const (
	ownStyle       style = iota
	pgpoolStyle          // pgpoolStyle prints local times without a zone, and booleans as true or false.
	pgbouncerStyle       // pgbouncerStyle prints local times with the zone's name.
)

// command returns the SHOW command for the view.
func (v view) command() command {
	rows := v.shareIfCostly(v.shownRows)
	show := func(ctx context.Context, _ func(string)) ([][]any, error) { return rows(ctx) }
	return command{
		words:     []string{"SHOW", strings.ToUpper(v.name)},
		help:      v.help,
		privilege: v.privilege,
		columns:   v.shownColumns(),
		details:   v.describe,
		parse:     func(a *args) (runFunc, error) { return show, v.rejectArgs(a) },
	}
}

// shareIfCostly wraps fetch so that concurrent callers with the same rights share one result if the view is costly.
func (v view) shareIfCostly(fetch rowsFunc) rowsFunc {
	if !v.costly {
		return fetch
	}
	forAdmins, forOthers := shareRows(fetch), shareRows(fetch)
	return func(ctx context.Context) ([][]any, error) {
		if seesSecrets(ctx) {
			return forAdmins(ctx)
		}
		return forOthers(ctx)
	}
}

func (v view) shownRows(ctx context.Context) ([][]any, error) {
	rows, err := v.rows(ctx)
	for _, row := range rows {
		for i := range row {
			row[i] = v.style.formatValue(row[i])
		}
	}
	if err != nil || !v.costly {
		return rows, err
	}
	return withFrames(rows, v.shownColumns())
}

// rejectArgs returns a syntax error if anything follows the view's name. For an attempt to filter or
// sort, the hint suggests SELECT.
func (v view) rejectArgs(a *args) error {
	t := a.peek()
	err := a.end()
	if e, ok := errors.AsType[*wire.Error](err); ok && (t.is("WHERE") || t.is("ORDER") || t.is("LIMIT") || t.is("LIKE")) {
		e.Hint = "use SELECT * FROM " + v.name + " " + strings.ToUpper(t.text) + " ... instead"
	}
	return err
}

// table returns the view as a table for SELECT.
func (v view) table() *livesql.Table {
	columns := slices.Clone(v.columns)
	for i := range columns {
		columns[i].Help = withoutMarkdown(columns[i].Help)
	}
	return &livesql.Table{Name: v.name, Help: v.help, Columns: columns, Rows: v.shareIfCostly(v.rows)}
}

func (v view) shownColumns() []livesql.Column {
	shown := append([]livesql.Column{}, v.columns...)
	for i, c := range shown {
		if (v.style != ownStyle && c.Type == livesql.Timestamptz) || (v.style == pgpoolStyle && c.Type == livesql.Bool) {
			shown[i].Type = livesql.Text
		}
	}
	return shown
}

// formatValue returns a value as SHOW prints it in this style.
func (s style) formatValue(value any) any {
	switch v := value.(type) {
	case time.Time:
		switch {
		case s == ownStyle:
		case v.IsZero():
			return ""
		case s == pgpoolStyle:
			return v.Local().Format(time.DateTime)
		default:
			return v.Local().Format("2006-01-02 15:04:05 MST")
		}
	case bool:
		if s == pgpoolStyle {
			return map[bool]string{true: "true", false: "false"}[v]
		}
	}
	return value
}

// views returns all views, in the order in which HELP shows them.
func views(d Deps) []view {
	return append([]view{
		poolOverview(d), poolNodes(d), poolVersion(d), poolProcesses(d), poolPools(d), poolCache(d), poolStatus(d),
		poolHealthCheckStats(d), poolBackendStats(d),
		poolHealth(d), poolNodeStates(d), poolNodeSettings(d), poolSaturation(d),
		poolReplication(d), poolSenders(d), poolSettings(d), poolEvents(d), poolFailover(d), poolRoutes(d), poolRetries(d),
		poolLoad(d), poolSessions(d), poolRecovery(d),
		poolJobs(d), poolFleet(d), poolClusters(d),
		poolClients(d), poolErrors(d), poolLoops(d), poolStatements(d), poolCacheStats(d), poolRules(d.Guards), poolHistory(d),
		fleetView(d, "pool_fleet_clients", clients(d)), fleetView(d, "pool_fleet_sessions", poolSessions(d)),
		fleetView(d, "pool_fleet_pools", pools(d)),
		databases(d), pools(d), clients(d), servers(d), sockets(d), activeSockets(d), usersView(d), lists(d),
		stats(d), statsTotals(d), statsAverages(d), totals(d), configView(d), mem(), state(d), version(d),
	}, emptyViews()...)
}

// catalog returns the tables that SELECT can read.
func catalog(d Deps) *livesql.Catalog {
	var tables []*livesql.Table
	var names [][]any
	for _, v := range shownViews(d) {
		tables = append(tables, v.table())
		names = append(names, []any{v.name})
	}
	// psql uses pg_settings for tab completion after SHOW.
	settings := &livesql.Table{Name: "pg_settings", Columns: textColumns("name"),
		Rows: func(context.Context) ([][]any, error) { return names, nil }}
	return livesql.NewCatalog(tables, settings, livesql.DatabaseTable(func() string {
		return d.Config().Console.Database
	}))
}
