package bugreport

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sqlstate"
)

// dumpTimeout limits DUMP DIAGNOSTICS, which gives up on a file after 20 s.
const dumpTimeout = 40 * time.Second

// refusedError means that pgherd runs, and has not accepted the user as an administrator.
type refusedError struct{ error }

func (e refusedError) Error() string {
	return e.error.Error() + "\nname one of console.admin_users with --user, and give its password in PGPASSWORD or ~/.pgpass"
}

// asRefusal marks an error that denies the login or the command.
func asRefusal(err error) error {
	const invalidAuthorization = "28" // This is the class of the SQLSTATE.
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && (e.Code == sqlstate.InsufficientPrivilege || strings.HasPrefix(e.Code, invalidAuthorization)) {
		return refusedError{e}
	}
	return err
}

// askConsole adds the files that the running pgherd makes.
func (r *report) askConsole(ctx context.Context, cfg *config.Config, o Options) error {
	conn, err := connect(ctx, cfg, o)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, dumpTimeout)
	defer cancel()
	defer conn.Close(ctx)
	results, err := conn.Exec(ctx, "DUMP DIAGNOSTICS").ReadAll()
	if err != nil {
		return asRefusal(err)
	}
	for _, result := range results {
		for _, row := range result.Rows {
			if len(row) < 3 || !filepath.IsLocal(string(row[0])) {
				return errors.New("the answer to DUMP DIAGNOSTICS is invalid")
			}
			if name := string(row[0]); row[2] != nil {
				r.miss(name, string(row[2]))
			} else if r.files[name], err = base64.StdEncoding.AppendDecode(nil, row[1]); err != nil {
				return fmt.Errorf("the answer to DUMP DIAGNOSTICS is invalid: %w", err)
			}
		}
	}
	return nil
}

// connect logs in to the console at the first address that admits the user. libpq's environment variables supply the
// password and the TLS settings.
func connect(ctx context.Context, cfg *config.Config, o Options) (_ *pgconn.PgConn, failure error) {
	addresses, user := cfg.Listen, cmp.Or(o.User, os.Getenv("PGUSER"))
	if o.Host != "" || o.Port != "" {
		addresses = []string{net.JoinHostPort(o.Host, cmp.Or(o.Port, "9999"))}
	} else if len(cfg.Console.AdminUsers) == 0 {
		return nil, errors.New("console.admin_users is empty")
	}
	if user == "" && len(cfg.Console.AdminUsers) > 0 {
		user = cfg.Console.AdminUsers[0]
	}
	for _, address := range addresses {
		host, port, _ := net.SplitHostPort(address) // The addresses have been validated.
		if ip := net.ParseIP(host); host == "" || ip.IsUnspecified() {
			host = "localhost"
		}
		settings := cluster.Conninfo{{Key: "host", Value: host}, {Key: "port", Value: port}, {Key: "dbname", Value: cfg.Console.Database}}
		if user != "" {
			settings = append(settings, cluster.Parameter{Key: "user", Value: user})
		}
		attempt, cancel := context.WithTimeout(ctx, o.Timeout)
		conn, err := node.Dial(attempt, settings.String(), nil)
		cancel()
		if err == nil {
			return conn.PgConn(), nil
		}
		if !errors.As(failure, new(refusedError)) {
			failure = asRefusal(err)
		}
	}
	return nil, failure
}
