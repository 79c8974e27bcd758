package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"
)

// A standby that has found no WAL sleeps for wal_retrieve_retry_interval, even if it has just been told to
// promote. A reload ends that sleep, but also applies whatever an administrator has edited. A change of primary
// reloads the standbys anyway. At any other time, pgherd wakes only a standby on which a reload changes nothing.

const (
	retryWaitEvent = "RecoveryRetrieveRetryInterval" // retryWaitEvent is the wait event of that sleep.
	wakeInterval   = 100 * time.Millisecond
)

// endRetryWait ends a standby's sleep. If the role may not reload, the standby merely takes longer.
func endRetryWait(ctx context.Context, c *pgx.Conn) error {
	if _, err := c.Exec(ctx, sql.ReloadConfig); !privilege.IsDenied(err) {
		return err
	}
	return nil
}

// wake has a standby try to connect until it streams. One that still fails when ctx ends is left to its own timer.
func (r *runner) wake(ctx context.Context, a decide.Action) error {
	for _, pid := range a.Senders {
		r.endStaleSender(ctx, a.To, pid)
	}
	err := r.withNewConn(ctx, a.Node, func(c *pgx.Conn) error {
		if err := r.endDeadReceiver(ctx, c, a.Node, r.peerNode(ctx, a.To)); err != nil {
			r.log.Warn("could not check or terminate a standby's former WAL receiver", "node", a.Node, "error", err)
		}
		for pause, streamed := wakeInterval, false; ; {
			receiver, err := queryReceiver(ctx, c)
			if err != nil || (streamed && receiver.Status == "streaming") { // An attempt that fails streams for a moment too.
				return err
			}
			if streamed = receiver.Status == "streaming"; receiver.Status == "" {
				if err := r.wakeUnlessEdited(ctx, c, a.Node); err != nil {
					return err
				}
				pause += wakeInterval / 4
			}
			sleep.For(ctx, pause)
		}
	})
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// endStaleSender terminates a WAL sender whose standby has gone. It would otherwise keep the standby's slot until it
// notices that.
func (r *runner) endStaleSender(ctx context.Context, primary cluster.NodeID, pid int) {
	err := r.withNewConn(ctx, primary, func(c *pgx.Conn) error {
		_, err := c.Exec(ctx, sql.TerminateSender, pid)
		return r.fallBackToHost(primary, err, func(i Instance) error { return i.EndSession(ctx, pid) })
	})
	if err != nil {
		r.log.Debug("could not terminate a standby's former WAL sender", "node", primary, "process", pid, "error", err)
	}
}

// wakeUnlessEdited ends a standby's sleep, or returns which edit keeps pgherd from doing so.
func (r *runner) wakeUnlessEdited(ctx context.Context, c *pgx.Conn, id cluster.NodeID) error {
	if _, event, err := replayProgress(ctx, c); err != nil || event != retryWaitEvent {
		return err
	}
	edited, err := editedParameter(ctx, c)
	if err == nil && edited == "" {
		edited, err = r.editedAccessFile(ctx, c, id)
	}
	switch {
	case err != nil:
		return fmt.Errorf("could not check whether a reload would change the configuration: %w", err)
	case edited != "":
		return fmt.Errorf("the standby reconnects only after wal_retrieve_retry_interval, because a reload would apply an edit of %s", edited)
	}
	return endRetryWait(ctx, c)
}

// editedParameter returns a parameter that a reload would change, or "".
func editedParameter(ctx context.Context, c *pgx.Conn) (string, error) {
	rows, _ := c.Query(ctx, sql.Parameters) // The rows carry the error.
	running, err1 := pgx.CollectRows(rows, pgx.RowToStructByPos[parameterRow])
	rows, _ = c.Query(ctx, sql.FileParameters)
	files, err2 := pgx.CollectRows(rows, pgx.RowToStructByPos[fileRow])
	if err := errors.Join(err1, err2); err != nil {
		return "", err
	}
	inFiles := map[string]string{}
	for _, f := range files {
		inFiles[f.Name] = f.Value // The last entry counts.
	}
	for _, p := range running {
		value, inFile := inFiles[strings.ToLower(p.Name)]
		delete(inFiles, strings.ToLower(p.Name))
		switch {
		case p.NeedsRestart, p.belongsToSession(), p.Source == report.SourceCommandLine, p.Source == "override":
		case inFile && !p.hasValue(value), !inFile && p.Source == report.SourceFile:
			return p.Name, nil
		}
	}
	for name, value := range inFiles { // pg_settings does not list custom parameters.
		var current *string
		if err := c.QueryRow(ctx, sql.SettingIfDefined, name).Scan(&current); err != nil || current == nil || *current != value {
			return name, err
		}
	}
	return "", nil
}

// hasValue reports whether text from a configuration file means the parameter's current value.
func (p parameterRow) hasValue(text string) bool {
	switch {
	case p.Name == "DateStyle", p.Name == "default_text_search_config", strings.HasSuffix(strings.ToLower(p.Name), "timezone"):
		return strings.Contains(strings.ToLower(p.Value), strings.ToLower(text)) // The server completes these values.
	case p.Type == "enum" && slices.Contains([]string{"true", "yes", "1", "false", "no", "0"}, strings.ToLower(text)):
		p.Type = "bool"
		return p.format(text) == p.Value
	}
	return p.format(text) == p.format(p.Value)
}

// editedAccessFile returns pg_hba.conf or pg_ident.conf if the file has changed since the last reload, or "". The
// server shows no file outside its data directory, so those are checked on the host, if pgherd has access to it.
func (r *runner) editedAccessFile(ctx context.Context, c *pgx.Conn, id cluster.NodeID) (string, error) {
	var files []string
	var loaded time.Time
	if err := c.QueryRow(ctx, sql.AccessFiles).Scan(&files, &loaded); err != nil {
		return "", err
	}
	for _, file := range files {
		var changed int64
		err := c.QueryRow(ctx, sql.FileChangeTime, file).Scan(&changed)
		err = r.fallBackToHost(id, err, func(i Instance) error {
			out, err := i.Host().Run(ctx, host.Command{Path: "stat", Args: []string{"-L", "-c", "%Y", "--", file}})
			if err == nil {
				changed, err = strconv.ParseInt(strings.TrimSpace(string(out)), 10, 64)
			}
			return err
		})
		if err != nil && !privilege.IsDenied(err) {
			return "", err
		}
		if changed > loaded.Unix() {
			return file, nil
		}
	}
	return "", nil
}
