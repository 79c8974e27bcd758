// Package node opens the connections on which pgherd does its own work on the nodes. No other package
// connects through pgx, so every such connection gets the same TLS files, server name and session
// settings. Only the server connections of clients are opened elsewhere, by package pool.
//
// Connect opens one connection, and a KeptConn follows a node across restarts and changes of address.
// The package also holds the questions that several components ask a node: its WAL history, and the
// privileges that the monitor role lacks.
package node

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/dns"
	"github.com/pgherd/pgherd/internal/sleep"
)

// Purpose describes how one kind of connection differs from the others.
type Purpose struct {
	Application    string // Application is the application_name.
	Replication    Replication
	ConnectTimeout time.Duration // ConnectTimeout limits the attempt on each address, in whole seconds.
	Unlogged       bool          // Unlogged calls DisableStatementLogging.
	NoOverrides    bool          // NoOverrides leaves cluster.OverriddenParameters at the node's values.

	// Configure, if set, makes further changes before the connection is opened.
	Configure func(*pgx.ConnConfig)
}

// Replication is a value of libpq's parameter replication. The zero value is an ordinary connection.
type Replication string

const (
	// PhysicalReplication accepts no SQL, and needs a line for replication in pg_hba.conf.
	PhysicalReplication Replication = "true"
	// DatabaseReplication accepts SQL too, and matches the lines of its database in pg_hba.conf.
	DatabaseReplication Replication = "database"
)

func (p Purpose) conninfo(n cluster.Node, login cluster.Credentials) string {
	info := n.OwnConninfo(login).With("application_name", p.Application).With("replication", string(p.Replication))
	if p.Replication != PhysicalReplication {
		info = info.With("dbname", login.Database)
	}
	if p.ConnectTimeout > 0 {
		info = info.With("connect_timeout", strconv.Itoa(int(p.ConnectTimeout.Seconds())))
	}
	if p.NoOverrides {
		info = info.Without("options")
	}
	return info.String()
}

// Connect opens a connection to n, in the database of login, and disables the timeouts that the node
// sets for ordinary sessions. The error has one line, and does not name the node.
func Connect(ctx context.Context, n cluster.Node, login cluster.Credentials, p Purpose) (*pgx.Conn, error) {
	conn, err := Dial(ctx, p.conninfo(n, login), p.Configure)
	if err != nil {
		return nil, &connectError{err}
	}
	if p.Replication == PhysicalReplication {
		return conn, nil
	}
	if err := disableTimeouts(ctx, conn); err != nil {
		Close(conn)
		return nil, err
	}
	sleep.NoteAnswer(ctx)
	if p.Unlogged {
		DisableStatementLogging(ctx, conn)
	}
	return conn, nil
}

// Dial is the part of Connect for callers that are given a connection string instead of a node. It
// runs no statement, and returns the error of pgx. configure may be nil.
func Dial(ctx context.Context, conninfo string, configure func(*pgx.ConnConfig)) (*pgx.Conn, error) {
	config, err := certs.ConnConfig(conninfo)
	if err != nil {
		return nil, err
	}
	config.LookupFunc = dns.Lookup
	if configure != nil {
		configure(config)
	}
	return connectNotingAnswers(ctx, config)
}

// SameTarget reports whether Connect would now use the parameters with which it opened conn, apart from
// the password.
func SameTarget(conn *pgx.Conn, n cluster.Node, login cluster.Credentials, p Purpose) bool {
	config, err := certs.ConnConfig(p.conninfo(n, login))
	if err != nil {
		return false
	}
	before, errBefore := cluster.ParseConninfo(conn.Config().ConnString())
	now, errNow := cluster.ParseConninfo(config.ConnString())
	return errBefore == nil && errNow == nil && slices.Equal(before.Without("password"), now.Without("password"))
}

// Close closes a connection without waiting long for a server that may be gone.
func Close(conn *pgx.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	_ = conn.Close(ctx) // Nothing depends on a clean close.
}

// connectError shortens a connection error to one line. pgx reports every attempt, and with
// sslmode=prefer the first one usually says only that the server has no TLS.
type connectError struct{ err error }

func (e *connectError) Error() string { return Reason(e.err) }
func (e *connectError) Unwrap() error { return e.err }

// Reason returns the cause of a connection error in one line.
func Reason(err error) string {
	if stale, ok := errors.AsType[*cluster.StalePasswordError](err); ok {
		return Reason(stale.Refusal) + "; " + stale.Cause.Error()
	}
	var pgErr *pgconn.PgError
	if !errors.As(err, &pgErr) {
		attempts := strings.Split(strings.TrimSpace(err.Error()), "\n")
		return strings.TrimSpace(attempts[len(attempts)-1])
	}
	if pgErr.Detail != "" {
		return pgErr.Message + ": " + strings.TrimSuffix(pgErr.Detail, ".") + " (SQLSTATE " + pgErr.Code + ")"
	}
	return pgErr.Message + " (SQLSTATE " + pgErr.Code + ")"
}
