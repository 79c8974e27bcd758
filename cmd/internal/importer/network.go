package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/cmd/internal/importer/migration"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/sql"
)

const (
	// answerTimeout limits one login with its query, and one request to Patroni.
	answerTimeout = 10 * time.Second
	// maxFileLogins limits the accounts from the source configuration that are tried on one server.
	maxFileLogins = 4
)

// network implements migration.Network.
type network struct{ ctx context.Context }

// Identify asks all targets at the same time.
func (n network) Identify(targets []migration.Target) []migration.Server {
	servers := make([]migration.Server, len(targets))
	var all sync.WaitGroup
	for i, t := range targets {
		all.Go(func() { servers[i] = n.identify(t) })
	}
	all.Wait()
	return servers
}

// identify tries the accounts of the target, and then the account that psql would use with PGUSER,
// PGPASSWORD and ~/.pgpass, until the server accepts one.
func (n network) identify(t migration.Target) migration.Server {
	logins := slices.DeleteFunc(slices.Clone(t.Logins), func(l migration.Login) bool { return l.User == "" })
	logins = append(logins[:min(len(logins), maxFileLogins)], migration.Login{User: cmp.Or(os.Getenv("PGUSER"), "postgres"), Database: "postgres"})
	var first error
	for _, login := range logins {
		server, err := n.ask(t, login)
		if err == nil {
			return server
		}
		first = cmp.Or(first, err)
		if _, answered := errors.AsType[*pgconn.PgError](err); !answered {
			break
		}
	}
	return migration.Server{Err: errors.New(node.Reason(first))}
}

func (n network) ask(t migration.Target, login migration.Login) (s migration.Server, err error) {
	ctx, cancel := context.WithTimeout(n.ctx, answerTimeout)
	defer cancel()
	host, port, _ := net.SplitHostPort(t.Address)
	target := cluster.Node{Host: host, SSL: cluster.SSL{Mode: t.TLS.Mode, RootCert: t.TLS.CAFile, Cert: t.TLS.CertFile, Key: t.TLS.KeyFile}}
	if target.Port, err = strconv.Atoi(port); err != nil {
		return s, fmt.Errorf("%q is not a port number", port)
	}
	as := cluster.Credentials{User: login.User, Password: login.Password, Database: login.Database}
	conn, err := node.Connect(ctx, target, as, node.Purpose{Application: "pgherd import"})
	if err != nil {
		return s, err
	}
	defer conn.Close(ctx)
	err = conn.QueryRow(ctx, sql.ServerIdentity).Scan(&s.SystemID, &s.Started, &s.Standby)
	return s, err
}

// PatroniMembers reads the path /cluster of Patroni's REST API.
func (n network) PatroniMembers(url string) ([]migration.Member, error) {
	ctx, cancel := context.WithTimeout(n.ctx, answerTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/cluster", nil)
	if err != nil {
		return nil, err
	}
	// The client contacts only the host that the file names: it uses no proxy and follows no redirect.
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the response has the status %d", response.StatusCode)
	}
	return parseMembers(io.LimitReader(response.Body, 1<<20))
}

func parseMembers(body io.Reader) ([]migration.Member, error) {
	var answer struct {
		Members []struct {
			Host string
			Port int
			Tags struct{ NoLoadBalance any }
		}
	}
	if err := json.NewDecoder(body).Decode(&answer); err != nil {
		return nil, fmt.Errorf("the response is not a list of members: %w", err)
	}
	if len(answer.Members) == 0 || len(answer.Members) > config.MaxNodes {
		return nil, fmt.Errorf("the response lists %d members", len(answer.Members))
	}
	var members []migration.Member
	for _, m := range answer.Members {
		if m.Host == "" {
			return nil, errors.New("a member has no address yet")
		}
		members = append(members, migration.Member{Address: net.JoinHostPort(m.Host, strconv.Itoa(cmp.Or(m.Port, 5432))),
			NoLoadBalance: m.Tags.NoLoadBalance == true})
	}
	return members, nil
}
