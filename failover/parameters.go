package failover

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"
)

// pgherd stores no desired values of PostgreSQL's parameters. The nodes' files are the only record, and this
// file reads them. It needs no engine loop, so it works in a followed cluster and on every fleet member.

const (
	// settingsLifetime is how long RecentSettings reuses a result.
	settingsLifetime = 10 * time.Second
	// recentSettingsTimeout limits how long a node that hangs can delay RecentSettings.
	recentSettingsTimeout = time.Second
)

// settingsCache holds the last result of Settings.
type settingsCache struct {
	mu    sync.Mutex // mu guards the fields below.
	at    time.Time
	nodes []report.NodeSettings
}

// Settings reads the parameters of all nodes of the cluster.
func (e *Engine) Settings(ctx context.Context) []report.NodeSettings {
	nodes := slices.DeleteFunc(slices.Clone(e.topology.Current().ConfiguredNodes()), func(n cluster.NodeState) bool { return n.Foreign })
	all := make([]report.NodeSettings, len(nodes))
	var group sync.WaitGroup
	for i, n := range nodes {
		if n.Probed && !n.PGUp {
			all[i] = report.NodeSettings{Node: n.ID, Err: fmt.Errorf("node %d does not answer", n.ID)}
			continue
		}
		group.Go(func() { all[i] = e.runner.readSettings(ctx, n.ID) })
	}
	group.Wait()
	e.settings.mu.Lock()
	defer e.settings.mu.Unlock()
	e.settings.at, e.settings.nodes = time.Now(), all
	return all
}

// RecentSettings is Settings for callers that poll. While one of them renews the result, the others get the
// old one.
func (e *Engine) RecentSettings(ctx context.Context) []report.NodeSettings {
	e.settings.mu.Lock()
	old, renew := e.settings.nodes, time.Since(e.settings.at) > settingsLifetime
	if renew {
		e.settings.at = time.Now()
	}
	e.settings.mu.Unlock()
	if !renew {
		return old
	}
	ctx, cancel := context.WithTimeout(ctx, recentSettingsTimeout)
	defer cancel()
	return e.Settings(ctx)
}

// expireSettings makes the next RecentSettings read the nodes.
func (e *Engine) expireSettings() {
	e.settings.mu.Lock()
	defer e.settings.mu.Unlock()
	e.settings.at = time.Time{}
}

// readSettings reads a node's parameters. It uses a new connection, which has seen every reload.
func (r *runner) readSettings(ctx context.Context, id cluster.NodeID) (s report.NodeSettings) {
	ctx, cancel := sleep.WhileAnswered(ctx, decide.ConnectTimeout)
	defer cancel()
	err := r.withNewConn(ctx, id, func(c *pgx.Conn) (err error) {
		s, err = querySettings(ctx, c)
		return err
	})
	s.Node, s.Err = id, err
	return s
}

// parameterRow has the columns of sql.Parameters.
type parameterRow struct {
	Name, Value, Source, Type, Unit, Default string
	NeedsRestart, PendingRestart             bool
}

// fileRow has the columns of sql.FileParameters.
type fileRow struct {
	Name, Value string
	NotApplied  bool
}

func querySettings(ctx context.Context, c *pgx.Conn) (s report.NodeSettings, err error) {
	rows, _ := c.Query(ctx, sql.Parameters) // The rows carry the error.
	running, err := pgx.CollectRows(rows, pgx.RowToStructByPos[parameterRow])
	if err != nil {
		return s, err
	}
	rows, _ = c.Query(ctx, sql.FileParameters)
	files, err := pgx.CollectRows(rows, pgx.RowToStructByPos[fileRow])
	var fileErrors []string
	if err == nil {
		err = c.QueryRow(ctx, sql.ConfigurationErrors).Scan(&fileErrors)
	}
	s.FilesUnread = privilege.IsDenied(err)
	if err != nil && !s.FilesUnread {
		return s, err
	}
	if len(fileErrors) > 0 {
		s.FileError = fileErrors[0]
	}
	s.Parameters = mergeParameters(running, files, !s.FilesUnread && s.FileError == "")
	return s, nil
}

// mergeParameters combines a session's view of the parameters with the contents of the files, if those are
// known.
func mergeParameters(running []parameterRow, files []fileRow, filesKnown bool) (all []report.Parameter) {
	inFiles := map[string]fileRow{}
	for _, f := range files {
		inFiles[f.Name] = f // The last entry counts.
	}
	for _, row := range running {
		p := report.Parameter{Name: row.Name, Value: row.Value, Source: row.Source}
		file, inFile := inFiles[strings.ToLower(row.Name)]
		delete(inFiles, strings.ToLower(row.Name))
		configured, source := row.format(row.Default), "default"
		if inFile {
			configured, source = row.format(file.Value), report.SourceFile
		}
		switch {
		case row.belongsToSession() && !filesKnown:
			continue
		case row.belongsToSession():
			p.Value, p.Source = configured, source
		case !row.NeedsRestart || row.isFixedAtStart():
		case inFile && row.isChosenByServer() && configured == row.format(row.Default):
		case !filesKnown:
			p.PendingRestart = row.PendingRestart
		// pg_settings.pending_restart is false until a reload, and stays true after a change is withdrawn.
		case file.NotApplied, !inFile && row.Source == report.SourceFile && configured != row.Value:
			p.PendingRestart, p.Pending = true, configured
		}
		if p.Name == "primary_conninfo" && p.Value != "" {
			p.Value = "***"
		}
		all = append(all, p)
	}
	for _, f := range inFiles {
		if filesKnown && strings.Contains(f.Name, ".") {
			all = append(all, report.Parameter{Name: f.Name, Value: f.Value, Source: report.SourceFile, Custom: true})
		}
	}
	slices.SortFunc(all, func(a, b report.Parameter) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// belongsToSession reports whether the value comes from pgherd's connection or its role, and hides that of
// the server.
func (p parameterRow) belongsToSession() bool {
	return strings.HasPrefix(p.Name, "tcp_") || slices.Contains([]string{"client", "session", "user", "database", "database user", "global"}, p.Source)
}

// isChosenByServer reports whether the server has computed the value, as it does for a default that means "choose
// automatically". pg_file_settings then claims that a line with that default could not be applied.
func (p parameterRow) isChosenByServer() bool { return p.Source == "override" || p.Source == "default" }

// isFixedAtStart reports whether the server's command line decides the value, whatever the files say. The
// server also rewrites the paths of its directory and files, so they need not match the files' text.
func (p parameterRow) isFixedAtStart() bool {
	return p.Source == report.SourceCommandLine || (p.Source == "override" && report.IdentifiesNode(p.Name))
}

// unit is one of PostgreSQL's units of memory or time.
type unit struct {
	name string
	size float64
}

// unitFamilies lists the units that convert into each other, largest first. 8kB is only a base unit.
var unitFamilies = [][]unit{
	{{"TB", 1 << 40}, {"GB", 1 << 30}, {"MB", 1 << 20}, {"kB", 1 << 10}, {"B", 1}, {"8kB", 8 << 10}},
	{{"d", 86400e6}, {"h", 3600e6}, {"min", 60e6}, {"s", 1e6}, {"ms", 1e3}, {"us", 1}},
}

// format returns a value from a configuration file as SHOW would print it. It returns the text unchanged if
// it does not understand it.
func (p parameterRow) format(text string) string {
	switch p.Type {
	case "string":
		return text
	case "enum":
		return strings.ToLower(text)
	case "bool":
		if slices.Contains([]string{"on", "true", "yes", "1", "t", "y"}, strings.ToLower(text)) {
			return "on"
		}
		return "off"
	}
	digits := strings.TrimRight(text, "BGMTdhikmnsu ")
	number, err := strconv.ParseFloat(strings.TrimSpace(digits), 64)
	if whole, wholeErr := strconv.ParseInt(strings.TrimSpace(digits), 0, 64); wholeErr == nil && p.Type == "integer" {
		number, err = float64(whole), nil // PostgreSQL accepts octal and hexadecimal integers.
	}
	if err != nil {
		return text
	}
	written := cmp.Or(strings.TrimSpace(text[len(digits):]), p.Unit)
	for _, family := range unitFamilies {
		if i := slices.IndexFunc(family, func(u unit) bool { return u.name == written }); i >= 0 && number > 0 {
			for _, u := range family {
				if n := number * family[i].size / u.size; n == float64(int64(n)) {
					return strconv.FormatInt(int64(n), 10) + u.name
				}
			}
			return text
		}
	}
	return strconv.FormatFloat(number, 'f', -1, 64)
}
