package bugreport

import (
	"bufio"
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

	"github.com/jackc/pgx/v5"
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
	return e.error.Error() + "\nname one of console.admin_users with --user, and give its password in PGPASSWORD, in ~/.pgpass or through a pipe"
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
	password := ""
	err := r.dump(ctx, cfg, o, password)
	if errors.As(err, new(refusedError)) {
		password = readPassword(ctx, o)
		if password != "" {
			err = r.dump(ctx, cfg, o, password)
		}
	}
	if sqlstate.Of(err) == sqlstate.AdminShutdown { // After a takeover, the new process answers.
		err = r.dump(ctx, cfg, o, password)
	}
	return err
}

// readPassword returns the first line of a pipe or a file on o.Input, or "" if none arrives in time. That is the only
// way to give a password through kubectl exec.
func readPassword(ctx context.Context, o Options) string {
	if info, err := o.Input.Stat(); err != nil || info.Mode()&os.ModeCharDevice != 0 { // A terminal would show the password.
		return ""
	}
	lines := make(chan string, 1)
	go func() { // The read cannot be interrupted, so it may last until the command exits.
		in := bufio.NewScanner(o.Input)
		in.Scan()
		lines <- in.Text()
	}()
	select {
	case line := <-lines:
		return line
	case <-time.After(o.Timeout):
	case <-ctx.Done():
	}
	return ""
}

// user returns the administrator's name, or "" if none is known.
func (o Options) user(cfg *config.Config) string {
	return cmp.Or(append([]string{o.User, os.Getenv("PGUSER")}, cfg.Console.AdminUsers...)...)
}

// dump adds the result of DUMP DIAGNOSTICS.
func (r *report) dump(ctx context.Context, cfg *config.Config, o Options, password string) error {
	conn, err := connect(ctx, cfg, o, password)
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
// TLS settings, and the password if it is "".
func connect(ctx context.Context, cfg *config.Config, o Options, password string) (_ *pgconn.PgConn, failure error) {
	addresses, user := cfg.Listen, o.user(cfg)
	if o.Host != "" || o.Port != "" {
		addresses = []string{net.JoinHostPort(o.Host, cmp.Or(o.Port, "9999"))}
	} else if len(cfg.Console.AdminUsers) == 0 {
		return nil, errors.New("console.admin_users is empty")
	}
	failure = errors.New("pgherd's address is not known; name it with --host and --port")
	for _, address := range addresses {
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			continue
		}
		if ip := net.ParseIP(host); host == "" || ip.IsUnspecified() {
			host = "localhost"
		}
		settings := cluster.Conninfo{{Key: "host", Value: host}, {Key: "port", Value: port}, {Key: "dbname", Value: cfg.Console.Database}}
		if user != "" {
			settings = append(settings, cluster.Parameter{Key: "user", Value: user})
		}
		attempt, cancel := context.WithTimeout(ctx, o.Timeout)
		conn, err := node.Dial(attempt, settings.String(), func(c *pgx.ConnConfig) { c.Password = cmp.Or(password, c.Password) })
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
