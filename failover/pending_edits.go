package failover

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/sql"
)

// A file may spell a value in another way than the server shows it, such as "on" for "pglz". Such a line is no edit
// if the server makes the current value of it, or has taken that value from this line of a file that has not changed.

// editSearch finds out whether a reload would change a node's configuration.
type editSearch struct {
	runner  *runner
	node    cluster.NodeID
	conn    *pgx.Conn
	loaded  time.Time            // loaded is the time of the last reload.
	changes map[string]time.Time // changes caches the results of changeTime.
}

// pendingEdit returns a parameter or an access file that a reload may change, or "". c must be new, because reading
// pg_file_settings changes a session's pg_conf_load_time().
func (r *runner) pendingEdit(ctx context.Context, c *pgx.Conn, id cluster.NodeID) (string, error) {
	s := editSearch{runner: r, node: id, conn: c, changes: map[string]time.Time{}}
	var accessFiles []string
	if err := c.QueryRow(ctx, sql.AccessFiles).Scan(&accessFiles, &s.loaded); err != nil {
		return "", err
	}
	for _, file := range accessFiles {
		if changed, err := s.changeTime(ctx, file); err != nil || changed.After(s.loaded) {
			return file, err
		}
	}
	return s.editedParameter(ctx)
}

// differingRow has the columns of sql.DifferingParameters.
type differingRow struct {
	Name, Value, Source, Type, Unit string
	Text, File                      string
	SameLine, MaySet                bool
}

func (s editSearch) editedParameter(ctx context.Context) (string, error) {
	rows, _ := s.conn.Query(ctx, sql.DifferingParameters) // The rows carry the error.
	differing, err := pgx.CollectRows(rows, pgx.RowToStructByPos[differingRow])
	for _, row := range differing {
		if edited, err := s.isEdited(ctx, row); edited || err != nil {
			return row.Name, err
		}
	}
	return "", err
}

func (s editSearch) isEdited(ctx context.Context, row differingRow) (bool, error) {
	p := parameterRow{Name: row.Name, Source: row.Source, Type: row.Type, Unit: row.Unit}
	switch {
	case p.belongsToSession(), p.Source == report.SourceCommandLine, p.Source == "override":
		return false, nil
	case row.File == "", row.Type == "": // The line was removed, or the parameter is a custom one, which is plain text.
		return true, nil
	case row.MaySet:
		var value string
		err := s.conn.QueryRow(ctx, sql.ValueOfText, row.Name, row.Text).Scan(&value)
		return value != row.Value, err
	case p.format(row.Text) == p.format(row.Value): // It is the same amount in another unit, for example.
		return false, nil
	}
	changed, err := s.changeTime(ctx, row.File)
	return !row.SameLine || changed.IsZero() || changed.After(s.loaded), err
}

// changeTime returns when a file was last changed, or zero if pgherd cannot see it. The server shows whole seconds, and
// no file outside its data directory, so the host is asked if that is not enough.
func (s editSearch) changeTime(ctx context.Context, file string) (changed time.Time, err error) {
	if changed, known := s.changes[file]; known {
		return changed, nil
	}
	err = s.conn.QueryRow(ctx, sql.FileChangeTime, file).Scan(&changed)
	if err != nil && !privilege.IsDenied(err) {
		return changed, err
	}
	if unclear := err != nil || changed.Unix() == s.loaded.Unix(); unclear && s.runner.node(s.node).Access.HasHostAccess() {
		if changed, err = s.changeTimeOnHost(ctx, file); err != nil {
			return changed, err
		}
	}
	s.changes[file] = changed
	return changed, nil
}

func (s editSearch) changeTimeOnHost(ctx context.Context, file string) (time.Time, error) {
	i, err := s.runner.instances(s.node)
	if err != nil {
		return time.Time{}, err
	}
	out, err := i.Host().Run(ctx, host.Command{Path: "stat", Args: []string{"-L", "-c", "%z", "--", file}})
	if err != nil {
		return time.Time{}, err
	}
	return time.Parse("2006-01-02 15:04:05 -0700", strings.TrimSpace(string(out)))
}
