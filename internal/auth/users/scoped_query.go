package users

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
)

// ErrNoDatabase means that a user could not be looked up because the database that the client has asked
// for does not exist.
var ErrNoDatabase = errors.New("the database does not exist")

// maxScopedConns is the maximum number of connections for the lookups in all databases together.
const maxScopedConns = 16

// SetOtherLogins sets the function that returns the account of a Scope's User. It must be called before
// the first lookup.
func (q *AuthQuery) SetOtherLogins(find func(user string) (cluster.Credentials, error)) {
	q.otherLogin = find
}

// withScopedConn calls run with a new connection for a scope. The connection is not kept, because it would
// make DROP DATABASE fail.
func (q *AuthQuery) withScopedConn(ctx context.Context, scope Scope, run func(*lookupConn) error) (err error) {
	login := q.credentials
	if scope.User != "" {
		if login, err = q.otherLogin(scope.User); err != nil {
			return err
		}
	}
	login.Database = cmp.Or(scope.Database, q.credentials.Database)
	release, ok := q.scoped.Acquire(ctx, login.Database)
	if !ok {
		return errBusy
	}
	defer release()
	var params map[string]string
	if scope.Requested { // The database's owner must not choose who runs the query, or how the name is converted.
		params = map[string]string{"role": "none", "client_encoding": "SQL_ASCII"}
	}
	a, err := q.connectToAnyNode(ctx, login, params)
	switch {
	case scope.Requested && isUnknownDatabase(err):
		return ErrNoDatabase
	case err != nil:
		return oneLineError{err}
	}
	defer a.close()
	return run(a)
}

func isUnknownDatabase(err error) bool {
	serverErr, ok := errors.AsType[*pgconn.PgError](err)
	return ok && serverErr.Code == sqlstate.InvalidCatalogName
}

// oneLineError removes the line breaks from an error that may repeat the client's database name.
type oneLineError struct{ cause error }

func (e oneLineError) Error() string { return strings.Join(strings.Fields(e.cause.Error()), " ") }
func (e oneLineError) Unwrap() error { return e.cause }
