package server

import (
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

// TestRandomInterleavings sends the same messages through pgherd and to a twin database, and compares the replies. Wherever
// a client waits for a reply, another session may commit, read or run a migration, and the standby may fall behind.
// A reply that the twin gives and pgherd does not give within testTimeout is a difference like any other.
// PGHERD_TWIN is how long to go on with further seeds.
func TestRandomInterleavings(t *testing.T) {
	t.Parallel()
	schema, err := os.ReadFile("testdata/interleaved.sql")
	if err != nil {
		t.Fatal(err)
	}
	r := schemaRig(t, string(schema), withStandbys(1), withPoolSize(4)) // Three sessions may be pinned while a fourth works.
	r.reconfigure(func(c *rigConfig) { c.Routing.CatchupWait = 20 * time.Millisecond })
	r.cluster.Exec(0, "create database twin")
	w := &twinWorld{rig: r, standby: r.cluster.Conn(1), serializable: r.cluster.Conn(0)}
	setUp := newClientPairOn(r, r.cluster.Node(0), "bench", "twin", nil)
	setUp.direct.send(mQuery(string(schema)))
	setUp.direct.until('Z')

	duration, _ := time.ParseDuration(os.Getenv("PGHERD_TWIN"))
	rounds := uint64(pgtest.Rounds(4, twinRounds))
	first, end := pgtest.Seed(t), time.Now().Add(duration)
	for seed := first; seed < first+rounds || time.Now().Before(end); seed++ {
		pgtest.Step(t, fmt.Sprint("seed ", seed), func(t *testing.T) { w.play(t, seed) })
	}
	if reads := r.server.Selects(1); uint64(reads) < rounds {
		t.Errorf("only %d reads ran on the standby", reads)
	}
}

const twinRounds, scriptsPerRound = 12, 40

// twinWorld is what the sessions of TestRandomInterleavings share.
type twinWorld struct {
	*testing.T
	scriptWriter
	rig     *rig
	standby *pgx.Conn
	// serializable may have a transaction open, for which DEFERRABLE transactions wait.
	serializable *pgx.Conn
	paused       bool
	// keepsSchema is set during a transaction with one snapshot. A standby may show it a table as of that snapshot, where
	// PostgreSQL shows the rewritten table without rows.
	keepsSchema bool
	other       *twinSession
	owed        string // owed is a migration that has run through pgherd, and waits for a lock in the twin.
	log         []string
}

type twinSession struct {
	*clientPair
	letter   string
	skipping bool // skipping is set from an error until the next Sync.
}

func (w *twinWorld) play(t *testing.T, seed uint64) {
	w.T, w.log, w.owed = t, nil, ""
	w.scriptWriter = scriptWriter{sqlGenerator: newSQLGenerator(seed, ""), omitted: map[string]bool{}}
	for _, n := range w.rig.cluster.Nodes() { // Each round has new backends, so that its seed repeats it.
		w.rig.pools.Pool(pool.Key{Node: n.ID, Database: "bench", User: "bench"}).Reconnect()
	}
	defer w.unblock()
	w.other = w.connect("other", "", interleavedEncodings[0])
	w.query(w.other, "alter table prices alter price type int; update counter set n = 0; update notes set n = 0, author = ''")
	var sessions []*twinSession
	encoding := interleavedEncodings[w.IntN(len(interleavedEncodings))]
	for _, name := range []string{"a", "b", "c"} {
		sessions = append(sessions, w.connect(name, w.pick(interleavedDefaults)+w.pick(interleavedDateStyles), encoding))
	}
	for range scriptsPerRound {
		await(t, func() bool { return !w.rig.catalog().Pending() })
		w.run(sessions[w.IntN(len(sessions))])
	}
	for _, s := range sessions {
		w.query(s, "select '01/02/03'::text::date")
		w.query(s, "discard all")
		w.resumePortal(s)
	}
	w.migrateAfterDescribe(sessions[w.IntN(len(sessions))])
	w.lockBeforeSnapshot(sessions[w.IntN(len(sessions))])
	w.buildIndexDuringReport(sessions[w.IntN(len(sessions))])
	w.longStatementOfTenant()
	w.buildIndexBehindCommit()
	w.terminateRead(sessions[w.IntN(len(sessions))])
}

// terminateRead has an administrator end a running read, wherever it runs. That closes the twin's connection.
func (w *twinWorld) terminateRead(s *twinSession) {
	mustExec(w.T, w.serializable, "select pg_logical_emit_message(true, '', '')") // This flushes the WAL.
	w.rig.awaitCaughtUp()
	// Any new WAL could make a proof fail, and the signal might then hit a run that pgherd has given up.
	w.query(s, "set pgherd.consistency = eventual")
	read := w.pick([]string{"", "/*pgherd: primary*/ "}) + "select pg_sleep(5) as runaway"
	request := [][]byte{mQuery(read), concat(mUnnamed(read), mSync())}[w.IntN(2)]
	const terminate = `select count(pg_terminate_backend(pid)) from pg_stat_activity
		where wait_event = 'PgSleep' and query like '%runaway' and (datname = 'twin') = $1`
	replies := func(c *rawClient) (all []string) {
		c.send(request)
		inTwin := c == s.direct
		await(w.T, func() bool {
			return query[int](w.T, w.standby, terminate, inTwin)+query[int](w.T, w.serializable, terminate, inTwin) > 0
		})
		for len(all) == 0 || len(all[len(all)-1]) == 1 { // The first reply with contents is the error or a row.
			all = append(all, c.next())
		}
		return all
	}
	if want, got := replies(s.direct), replies(s.pooled); !slices.Equal(got, want) {
		w.Errorf("%s was terminated: got %s, want %s", read, got, want)
	}
}

func (w *twinWorld) connect(name, options string, encoding [2]string) *twinSession {
	r := &rig{T: w.T, addr: w.rig.addr, server: w.rig.server}
	pair := newClientPairOn(r, w.rig.cluster.Node(0), "bench", "twin", []string{"client_encoding", encoding[0], "options", options})
	pair.name = strings.TrimSpace(name + " " + encoding[0] + " " + strings.ReplaceAll(options, "-c default_transaction_", ""))
	return &twinSession{clientPair: pair, letter: encoding[1]}
}

// run sends one script, in the parts after which a client can wait for replies.
func (w *twinWorld) run(s *twinSession) {
	script := w.next(s.letter)
	mentions := func(word string) bool {
		return strings.Contains(s.name, word) || slices.ContainsFunc(script, func(m scriptMessage) bool { return strings.Contains(m.text, word) })
	}
	for mentions("deferrable") && mentions("read write") && mentions("commit; ") { // The twin would wait for its pair's transaction.
		script = w.next(s.letter)
	}
	w.keepsSchema = mentions("begin") && mentions("repeatable")
	for len(script) > 0 {
		n := 1 + slices.IndexFunc(script, func(m scriptMessage) bool { return m.is(wire.Flush, wire.Sync, wire.Query) })
		if script[n-1].is(wire.Sync, wire.Query) && w.IntN(6) == 0 { // The next part is pipelined.
			n += 1 + slices.IndexFunc(script[n:], func(m scriptMessage) bool { return m.is(wire.Flush, wire.Sync, wire.Query) })
		}
		if overtaken := w.compare(s, script[:n]); overtaken {
			break
		}
		script = script[n:]
		lastStatement := !slices.ContainsFunc(script, func(m scriptMessage) bool { return m.is(wire.Parse, wire.Query) })
		for w.IntN(2) == 0 {
			w.interfere(s.status == 'I' && lastStatement)
		}
	}
	if s.status != 'I' {
		w.query(s, "rollback")
	}
	w.finishMigration()
	w.unblock()
}

func (w *twinWorld) finishMigration() {
	if w.owed != "" {
		w.other.direct.do(w.owed, "C:ALTER_TABLE Z:I")
		w.owed = ""
	}
}

// migrateAfterDescribe plays an order of events that random scripts reach too seldom.
func (w *twinWorld) migrateAfterDescribe(s *twinSession) {
	const read = "select n, price from counter, prices where id = 1"
	await(w.T, func() bool { return !w.rig.catalog().Pending() })
	w.keepsSchema = strings.Contains(s.name, "isolation")
	w.compare(s, []scriptMessage{{"Parse " + read, mParse("", read)}, {"Describe", mDescribe('S', "")}, {"Flush", mFlush()}})
	w.migrate(true)
	w.compare(s, []scriptMessage{{"Bind", mBind("", "")}, {"Execute", mExecute("", 0)}, {"Sync", mSync()}})
	w.finishMigration()
}

// resumePortal leaves the unnamed portal suspended, and goes on with it after other statements of its transaction.
func (w *twinWorld) resumePortal(s *twinSession) {
	batch := func(messages ...scriptMessage) {
		w.compare(s, append(messages, scriptMessage{"Sync", mSync()}))
	}
	execute := func(limit int) scriptMessage {
		return scriptMessage{fmt.Sprint("Execute ", limit), mExecute("", uint32(limit))}
	}
	await(w.T, func() bool { return !w.rig.catalog().Pending() })
	w.keepsSchema = true
	w.query(s, w.pick([]string{"begin", "begin", "begin read only"}))
	read := w.pick([]string{"select id, n from prices, counter order by id", "select id, 6 / (3 - id) from prices",
		"select id, setting('tenant'), repeat('x', 30000 * id) from prices order by id"})
	opening := []scriptMessage{{"Parse " + read, mParse("", read)}, {"Bind", mBind("", "")}, execute(1)}
	batch(opening[:3-w.IntN(5)/4]...)
	for range 1 + w.IntN(3) {
		sql := w.pick([]string{"update counter set n = n + 1", "select n from counter", "savepoint a", "rollback to a", "select 1/0"})
		named := []scriptMessage{{"Parse " + sql, mParse("", sql)}, {"Bind p", mBind("p", "")}, {"Execute p", mExecute("p", 0)},
			{"Close p", mClose('P', "p")}}
		switch w.IntN(7) {
		case 0:
			w.query(w.other, "update notes set n = n + 1")
		case 1:
			batch(named[0])
		case 2:
			batch(append(named, scriptMessage{"Describe portal", mDescribe('P', "")}, execute(1))...)
		default:
			batch(named...)
		}
		if s.status == 'T' {
			batch(execute(w.IntN(3)))
		}
		if s.status != 'T' {
			break
		}
	}
	w.query(s, "commit")
}

// interfere does something beside the session that runs a script. If mayOvertake is set, a migration is tried through
// pgherd even if it has to wait in the twin. The rest of a transaction block could tell; see docs/differences.md.
func (w *twinWorld) interfere(mayOvertake bool) {
	switch n := w.IntN(20); {
	case n < 6:
		w.query(w.other, "update counter set n = n + 1")
	case n < 8:
		w.leaveMidway()
	case n < 12:
		w.query(w.other, "select n, coalesce(current_setting('app.tenant', true), '') from notes")
	case n < 15:
		w.migrate(mayOvertake)
	case n < 18:
		w.log, w.paused = append(w.log, "replay pauses"), true
		mustExec(w.T, w.standby, "select pg_wal_replay_pause()")
	case w.serializable.PgConn().TxStatus() == 'I':
		w.log = append(w.log, "a serializable transaction begins")
		mustExec(w.T, w.serializable, "begin isolation level serializable; select 1")
	}
}

// leaveMidway has a client send a part of its requests and leave. The twin needs no such client, because it changes no data.
func (w *twinWorld) leaveMidway() {
	c := (&rig{T: w.T, addr: w.rig.addr}).raw()
	defer c.conn.Close()
	first := w.pick([]string{"select enter('gone')", "begin", "select pg_advisory_lock_shared(1)", "set app.tenant = 'gone'"})
	request := concat(mQuery(first), mStatements("select 'gone'; select enter('gone')"), mTerminate())
	sent := min(len(request), w.IntN(2*len(request)))
	w.log = append(w.log, fmt.Sprintf("a client leaves after %q", request[:sent]))
	c.send(request[:sent])
}

// longStatementOfTenant runs such a message where another tenant has left a plan.
func (w *twinWorld) longStatementOfTenant() {
	const read = "/*pgherd: primary*/ select planned_tenant()"
	await(w.T, func() bool { return !w.rig.catalog().Pending() })
	s := w.connect("tenant", "", interleavedEncodings[0])
	w.query(w.other, read)
	w.query(s, w.pick([]string{"begin", "begin read write", "begin isolation level repeatable read"}))
	w.query(s, "set local app.tenant = 'long'")
	sql := w.pick([]string{"", "lock notes; "}) + read
	w.compare(s, []scriptMessage{{"long " + sql, mQuery(sql + longPadding)}})
	w.query(s, "commit")
}

func (w *twinWorld) migrate(mayOvertake bool) {
	migration := "alter table prices alter price type " + w.pick([]string{"int", "real", "bigint"})
	try := func(c *rawClient) bool {
		c.send(mQuery("lock prices nowait; " + migration))
		return !strings.Contains(c.until('Z'), "E:")
	}
	switch {
	case w.keepsSchema, w.owed != "":
	case try(w.other.direct):
		w.log = append(w.log, migration)
		w.other.pooled.do(migration, "C:ALTER_TABLE Z:I")
	case mayOvertake && try(w.other.pooled):
		w.log, w.owed = append(w.log, migration+" (waits in the twin)"), migration
		w.query(w.other, "update counter set n = n + 1")
	}
}

func (w *twinWorld) unblock() {
	w.resumeReplay()
	w.endSerializable()
}

func (w *twinWorld) resumeReplay() {
	if w.paused {
		w.paused = false
		execOrError(w.T, w.standby, "select pg_wal_replay_resume()")
	}
}

func (w *twinWorld) endSerializable() {
	if w.serializable.PgConn().TxStatus() != 'I' {
		execOrError(w.T, w.serializable, "rollback")
	}
}

func (w *twinWorld) query(s *twinSession, sql string) {
	w.compare(s, []scriptMessage{{sql, mQuery(sql)}})
}

// compare sends messages on both connections. pgherd may wait for the standby, but for nothing else that the twin did not wait for.
// compare reports whether the batch has failed because a migration did not wait for it; see docs/differences.md.
func (w *twinWorld) compare(s *twinSession, messages []scriptMessage) (overtaken bool) {
	var texts []string
	for _, m := range messages {
		texts = append(texts, m.text)
	}
	want, skipping := s.direct.exchangeWith(messages, s.skipping, w.endSerializable)
	got, _ := s.pooled.exchangeWith(messages, s.skipping, w.resumeReplay)
	w.log = append(w.log, fmt.Sprintf("%s: %s -> %+q", s.name, strings.Join(texts, ", "), want))
	if w.owed != "" && got != want && strings.HasPrefix(got, "E:0A000") {
		for _, c := range []*rawClient{s.direct, s.pooled} {
			c.send(mSync())
			c.until('Z')
		}
		return true
	}
	// In a failed transaction, pgherd may report that before it finds that a statement does not exist.
	eitherError := strings.NewReplacer("Z:E E:26000", "Z:E E:25P02")
	if eitherError.Replace(got) != eitherError.Replace(want) {
		w.Fatalf("\n%s\npgherd answers %+q", strings.Join(w.log[max(0, len(w.log)-40):], "\n"), got)
	}
	s.skipping = skipping
	if at := strings.LastIndex(want, "Z:"); at >= 0 {
		s.status = want[at+2]
	}
	return false
}

// exchangeWith sends messages and describes the replies, with their types and warnings. If they take long, it calls unblock.
func (c *rawClient) exchangeWith(messages []scriptMessage, skipping bool, unblock func()) (replies string, stillSkipping bool) {
	unblocked := make(chan struct{})
	timer := time.AfterFunc(60*time.Millisecond, func() { unblock(); close(unblocked) })
	defer func() {
		if !timer.Stop() {
			<-unblocked
		}
	}()
	var request []byte
	for _, m := range messages {
		request = append(request, m.bytes...)
	}
	c.send(request)
	lastReplies := map[byte]string{wire.Query: "Z", wire.Sync: "Z", wire.Parse: "1E", wire.Bind: "2E", wire.Describe: "TnE", wire.Execute: "CsIE",
		wire.Close: "3E"}
	var all []string
	for _, m := range messages {
		for done := m.is(wire.Flush) || (skipping && !m.is(wire.Sync)); !done; {
			typ, body, err := c.frame()
			if err != nil {
				return strings.Join(append(all, err.Error()), " "), false
			}
			if typ != wire.ParameterStatus {
				all = append(all, describeWithTypes(typ, body))
			}
			done, skipping = strings.IndexByte(lastReplies[m.bytes[0]], typ) >= 0, typ == wire.ErrorResponse
		}
	}
	return strings.Join(all, " "), skipping
}

func describeWithTypes(typ byte, body []byte) string {
	switch typ {
	case wire.NoticeResponse:
		return "N:" + wire.ParseError(body).Code
	case wire.ParameterDescription:
		return fmt.Sprintf("t:%x", body[2:])
	case wire.RowDescription:
		text := "T"
		for rest := body[2:]; len(rest) > 0; rest = rest[18:] {
			_, rest, _ = wire.CString(rest)
			text += fmt.Sprint(":", binary.BigEndian.Uint32(rest[6:]))
		}
		return text
	}
	return describe(typ, body)
}
