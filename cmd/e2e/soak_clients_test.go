package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// actorKind groups the actors of the soak test by what may happen to them.
type actorKind string

const (
	pooledActor  actorKind = "pooled client"
	tiedActor    actorKind = "tied client" // It has state on the primary.
	consoleActor actorKind = "console client"
	portActor    actorKind = "monitor" // It uses HTTP or PCP, and may never get an error.
)

// soakClients is the number of clients that have a counter: two for each protocol.
const soakClients = 2 * len(protocols)

// soakActor repeats an episode on a goroutine of its own.
type soakActor struct {
	soak   *soakRig
	kind   actorKind
	id     int
	random *rand.Rand
	member *soakMember // member serves the current episode.
	fineAt time.Time   // fineAt is when the last step began that has succeeded.
}

func (s *soakRig) startActors(ctx context.Context, actors *sync.WaitGroup) {
	id := 0
	start := func(kind actorKind, episode func(*soakActor, context.Context) error) {
		a := &soakActor{soak: s, kind: kind, id: id, random: rand.New(rand.NewPCG(s.random.Uint64(), 0))}
		id++
		actors.Go(func() {
			for a.pause(ctx) {
				a.member, a.fineAt = choose(a.random, s.members...), time.Now()
				if err := episode(a, ctx); err != nil {
					s.judge(a, err)
				}
			}
		})
	}
	for range soakClients {
		start(pooledActor, (*soakActor).count)
	}
	start(pooledActor, (*soakActor).vanish)
	start(tiedActor, (*soakActor).keepState)
	start(consoleActor, (*soakActor).readViews)
	start(consoleActor, (*soakActor).administer)
	start(portActor, (*soakActor).monitor)
}

func choose[T any](random *rand.Rand, all ...T) T { return all[random.IntN(len(all))] }

// pause paces the actor, and reports whether the round goes on.
func (a *soakActor) pause(round context.Context) bool {
	a.soak.steps.Add(1)
	return sleep.For(round, time.Duration(a.random.IntN(300))*time.Millisecond) && !a.soak.Failed()
}

// session connects, and takes up to the given number of steps. Half of the sessions use TLS, and so stay with an old process.
func (a *soakActor) session(round context.Context, database, options string, steps int, step func(context.Context, *pgx.Conn) error) error {
	login, cancel := context.WithTimeout(context.Background(), soakPatience)
	defer cancel()
	conn, err := a.member.front.connect(login, database, "sslmode="+choose(a.random, "disable ", "require ")+options)
	if err != nil {
		return err
	}
	defer conn.Close(context.Background())
	for left := 1 + a.random.IntN(steps); left > 0 && a.pause(round); left-- {
		began := time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), soakPatience)
		err := step(ctx, conn)
		if cancel(); err != nil {
			return err
		}
		a.fineAt = began
	}
	return nil
}

// count runs the rounds of a counterClient. No read may miss an acknowledged write or go back in time, and the session
// must keep its setting.
func (a *soakActor) count(round context.Context) error {
	s, protocol, tenant := a.soak, protocols[a.id%len(protocols)], ""
	least := map[int]int64{}
	options := "application_name=counter pgherd.consistency=global default_query_exec_mode=" + protocol.mode
	return a.session(round, "bench", options, 100, func(ctx context.Context, conn *pgx.Conn) error {
		if tenant == "" {
			tenant = fmt.Sprint("t", a.random.Uint32())
			if _, err := conn.Exec(ctx, "SET app.tenant = "+tenant); err != nil {
				return err
			}
		}
		for key := range soakClients {
			least[key] = max(least[key], s.acknowledged[key].Load())
		}
		c := counterClient{rig: a.member.front, id: a.id, random: a.random, conn: conn, n: s.written[a.id].Add(1) - 1}
		if err := protocol.round(&c, ctx); err != nil {
			return err
		}
		s.acknowledged[a.id].Store(c.n)
		for _, op := range c.ops {
			if op.Version < least[op.Key] {
				return fmt.Errorf("node %d has shown version %d of counter %d after version %d", op.Node, op.Version, op.Key, least[op.Key])
			}
			least[op.Key] = op.Version
		}
		return expectOn(conn, "SELECT current_setting('app.tenant')", tenant)
	})
}

func expectOn(conn *pgx.Conn, sql, want string) error {
	got, err := askOn(conn.PgConn(), sql)
	if err == nil && got != want {
		return fmt.Errorf("%s has returned %q instead of %q", sql, got, want)
	}
	return err
}

// vanish resets its connection in the middle of some work, which must be rolled back.
func (a *soakActor) vanish(round context.Context) error {
	return a.session(round, "bench", "sslmode=disable", 1, func(_ context.Context, conn *pgx.Conn) error {
		socket := conn.PgConn().Conn().(*net.TCPConn)
		request := wire.AppendQuery(nil, choose(a.random, "COPY loads FROM STDIN", "BEGIN; INSERT INTO loads VALUES (1)",
			"SELECT pg_sleep(0.2)", "SELECT repeat('x', 1000) FROM generate_series(1, 500)"))
		_, err := socket.Write(request[:choose(a.random, 7, len(request), len(request))])
		if a.random.IntN(2) == 0 {
			a.pause(round)
		}
		return errors.Join(err, socket.SetLinger(0), socket.Close())
	})
}

// keepState creates something that only one backend has, and finds it again later.
func (a *soakActor) keepState(round context.Context) error {
	script := choose(a.random, []struct{ options, first, second, want string }{
		{"", "CREATE TEMP TABLE mine AS SELECT 7", "TABLE mine; DROP TABLE mine", "7"},
		{"", "SELECT pg_advisory_lock(7)", "SELECT pg_advisory_unlock(7)", "t"},
		{"", "DECLARE mine CURSOR WITH HOLD FOR SELECT 7", "FETCH mine; CLOSE mine", "7"},
		{"", "LISTEN news", "NOTIFY news", ""},
		{"replication=database", "IDENTIFY_SYSTEM", "SELECT 7", "7"},
	}...)
	return a.session(round, "bench", script.options, 3, func(ctx context.Context, conn *pgx.Conn) error {
		if _, err := askOn(conn.PgConn(), script.first); err != nil {
			return err
		}
		a.pause(round)
		return expectOn(conn, script.second, script.want)
	})
}

func (a *soakActor) readViews(round context.Context) error {
	return a.session(round, "pgpool", "", 30, func(_ context.Context, conn *pgx.Conn) error {
		_, err := askOn(conn.PgConn(), "SHOW SERVERS; "+choose(a.random, "SHOW ", "SELECT * FROM ")+choose(a.random, a.soak.views...))
		return err
	})
}

func (a *soakActor) administer(round context.Context) error {
	return a.session(round, "pgpool", "", 5, func(_ context.Context, conn *pgx.Conn) error {
		command := harmlessCommands[choose(a.random, slices.Sorted(maps.Keys(harmlessCommands))...)]
		if _, err := askOn(conn.PgConn(), command.sql); !slices.Contains(strings.Fields(command.refusals), sqlstate.Of(err)) {
			return err
		}
		return nil
	})
}

func (a *soakActor) monitor(context.Context) error {
	_, err := a.member.get(choose(a.random, "/metrics", "/metrics/pgbouncer", "/healthz", "/cluster"))
	return errors.Join(err, pcpLoginAt(a.member.pcp, credentials{user: "ann", password: "secret"}))
}

func (m *soakMember) get(path string) (string, error) {
	client := http.Client{Timeout: soakPatience, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + m.http + path)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s: %s", path, response.Status, body)
	}
	return string(body), err
}
