package server

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/catalog"
)

// stateVocabulary covers the session state that statements, functions, triggers and definitions leave
// behind, and SQL that the parser cannot read as it is sent. See vocabulary for the format. <hh> is a
// byte in hexadecimal, and <many> is a list that is too long for the parser.
const stateVocabulary = `
select enter('t?') | select enter_twice('?') | select enter_here('l?') | call enter_by_call('c?') | select enter_any('my.other', '?') | call enter_and_end('?')
select tune(?) | select tune_within(?) | reset work_mem | set work_mem = '?MB' | set local work_mem = '?MB' | select enter_within('?')
select take_lock(?) | select give_lock(?) | select pg_advisory_unlock_all() | select take_lock(?), enter('x') | select pg_try_advisory_lock(?) | select pg_advisory_unlock(?)
select make_temp() | select count(*) from mine | drop table mine | discard temp | create temp table mine (a int) | insert into mine values (?)
select listen_in() | unlisten * | select count(*) from pg_listening_channels() | listen l?
select run('set my.own = ''r?''') | select run('select 1') | select run('create temp table mine (a int)') | select run('select pg_try_advisory_lock(?)') | select run('set local my.other = ''r?''')
insert into audited values (?) | update audited set a = ? | delete from audited | select count(*) > -1 from audited | insert into parts values (?) | insert into noted values (?)
insert into defaults default values | insert into checked values (?) | select count(*) > 0 from guarded | insert into over_audited values (?) | insert into ruled values (?)
create or replace function shifting() returns text language sql as 'select set_config(''my.own'', ''s?'', false)'
create or replace function shifting() returns text language sql as 'select ''harmless'''
select shifting() | select shifting() | select shifting()
create or replace trigger moving before insert on plain for each row execute function note_own() | drop trigger if exists moving on plain | insert into plain values (?) | insert into plain values (?)
do $$ begin perform enter('d?'); end $$ | do $$ begin execute 'set my.other = ''do?'''; end $$ | do $$ begin set work_mem = '?MB'; perform 1/0; exception when others then null; end $$
set client_encoding = 'LATIN1' | set client_encoding = 'WIN1252' | set client_encoding = 'UTF8' | reset client_encoding | set names 'SJIS'
set my.own = 'J<fc>rgen' | set my.own = 'J<c3><bc>rgen' | select 'J<fc>rgen', set_config('work_mem', '?MB', false) | set my.own = 'M<fc>ller'; select 'M<fc>ller' | set my.own = '<83>\<83>|'
set standard_conforming_strings = off | set standard_conforming_strings = on | set my.own = 'it\'s' | set work_mem = '?MB'; select 'it\'s' | select 'it\'s', enter('o')
discard all | discard all | discard all | reset all | reset all
selec 1 | set work_mem = '1MB'; selec 1 | select unheard_of(?) | select 1/0 | set my.own = 'many'; select cardinality(array[<many>])
begin | begin | begin | commit | commit | commit | rollback | commit and chain
savepoint a | savepoint a | rollback to a | release a
set local app.tenant = 't?' | set app.tenant = 't?' | reset app.tenant | set app.tenant to default | begin; set local app.tenant = 'b?'; commit | begin; set app.tenant = 'b?'; rollback
select set_config('app.tenant', 'c?', true) | select set_config('app.tenant', 'c?', false) | select set_config('APP.Tenant', 'd?', true)
select current_setting('my.own', true), current_setting('my.other', true), current_setting('app.tenant', true) | show work_mem
select current_setting('my.own', true), current_setting('my.other', true), current_setting('app.tenant', true) | show client_encoding
prepare p as select ? | prepare p as select enter('p?') | prepare q (text) as select set_config('my.other', $1, false) | deallocate p | deallocate all
execute p | execute q('q?') | select run('execute p') | select said('execute p') | select said('execute q(''?'')') | select run('deallocate p') | select run('prepare p as select ''run''')
declare c cursor with hold for select enter('h?') | fetch c | close c | declare c cursor for select enter('h?') | close all
explain (analyze, costs off, timing off, summary off) select enter('e?') | create table if not exists made as select enter('m?') | drop table if exists made | copy (select enter('y?')) to stdout
select 'a' === '?' | select 'a?'::noted_text | select '?'::text::wrapped is null | select gathered(a::text) from generate_series(1, ?) a
select table_to_xml('guarded', false, false, '') is null | select ts_rewrite('a'::tsquery, 'select ''a''::tsquery, enter(''w?'')::tsquery')
`

// expandPlaceholders replaces <many> and <hh> in a vocabulary.
func expandPlaceholders(vocabulary string) string {
	vocabulary = strings.ReplaceAll(vocabulary, "<many>", strings.Repeat("true,", 10000)+"true")
	return regexp.MustCompile("<[0-9a-f]{2}>").ReplaceAllStringFunc(vocabulary, func(s string) string {
		var b byte
		fmt.Sscanf(s, "<%x>", &b)
		return string([]byte{b})
	})
}

// locking matches statements that may block other sessions until their transaction ends.
var locking = regexp.MustCompile("create (or|table)|drop t|update|delete from")

// sessionGroup is the sessions of one database, which share its server connections.
type sessionGroup struct {
	reference          *pgtest.TestCluster // reference is the cluster of the direct clients.
	database, encoding string
	clientEncodings    []string // clientEncodings are the encodings that the sessions may use.
	all                []*clientPair
	lockHolder         *clientPair // lockHolder holds locks that other sessions may need.
	joined             int         // joined counts all sessions so far.
	log                []string
}

func (c *sessionGroup) createDatabase(r *rig, definitions string) {
	for _, on := range []*pgtest.TestCluster{r.cluster, c.reference} {
		on.Exec(0, fmt.Sprintf("create database %s encoding '%s' locale 'C' template template0", c.database, c.encoding))
	}
	c.execDirectly(r, definitions)
}

// execDirectly runs SQL on both clusters, without pgherd.
func (c *sessionGroup) execDirectly(r *rig, definitions string) {
	for _, on := range []*pgtest.TestCluster{r.cluster, c.reference} {
		conn, err := on.Connect(r.Context(), 0, c.database)
		if err != nil {
			r.Fatal(err)
		}
		mustExec(r.T, conn, definitions)
		conn.Close(r.Context())
	}
}

func (c *sessionGroup) connect(r *rig, b sqlGenerator) *clientPair {
	list := []string{"options", "-c my.own=start -c work_mem=3MB"}
	switch b.IntN(3) {
	case 0:
		list = nil
	case 1:
		list = []string{"client_encoding", b.pick(c.clientEncodings)}
	}
	w := newClientPairOn(r, c.reference.Node(0), c.database, c.database, list)
	c.joined++
	w.name, w.log = fmt.Sprintf("%d: ", c.joined), &c.log
	return w
}

// step makes one session send a batch that no other session's transaction can block.
func (c *sessionGroup) step(r *rig, b sqlGenerator) {
	w := c.lockHolder
	if w == nil {
		w = c.all[b.IntN(len(c.all))]
	}
	text, send := b.message()
	for locking.MatchString(text) && slices.ContainsFunc(c.all, func(other *clientPair) bool { return other != w && other.status != 'I' }) {
		text, send = b.message()
	}
	w.step(r.T, text, send)
	switch {
	case w.status == 'I':
		c.lockHolder = nil
	case locking.MatchString(text):
		c.lockHolder = w
	}
	if w.status == 'I' && b.IntN(40) == 0 { // Replace the session with a new one.
		w.leave()
		c.all[slices.Index(c.all, w)] = c.connect(r, b)
	}
}

// leave ends both sessions. Their advisory locks are released by the time their connections are closed.
func (w *clientPair) leave() {
	w.direct.send(mTerminate())
	w.pooled.send(mTerminate())
	w.direct.until(0)
	w.pooled.until(0)
}

// TestRandomSessions checks that sessions get the same replies as on dedicated connections, however
// statements and functions change their state and however the SQL is encoded.
func TestRandomSessions(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "BEGIN ATOMIC")
	const sessions, steps = 4, 300
	seed := pgtest.Seed(t)
	r := newRig(t, withStandbys(1), func(s *rigConfig) {
		s.Auth, s.pools.Size, s.Pool.ReuseSimpleQueries = config.AuthTrust, sessions, time.Duration(seed%2)*time.Hour
	})
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	definitions, err := os.ReadFile("testdata/functions.sql")
	if err != nil {
		t.Fatal(err)
	}
	b := newSQLGenerator(seed, expandPlaceholders(stateVocabulary))
	reference := pgtest.Cluster(t, 0)
	groups := []*sessionGroup{
		{reference: reference, database: "modern", encoding: "UTF8", clientEncodings: []string{"LATIN1", "WIN1252", "SJIS"}},
		{reference: reference, database: "latin", encoding: "LATIN1", clientEncodings: []string{"UTF8"}},
		{reference: reference, database: "ascii", encoding: "SQL_ASCII", clientEncodings: []string{"UTF8", "LATIN1", "SJIS"}},
	}
	for _, c := range groups {
		c.createDatabase(r, string(definitions))
		// A statement waits only briefly for the catalog.
		await(t, func() bool { return r.server.cluster.catalogs.ForDatabase(c.database).Snapshot().RelationCount() > 0 })
		for range sessions {
			c.all = append(c.all, c.connect(r, b))
		}
	}
	for range steps {
		groups[b.IntN(len(groups))].step(r, b)
	}
}
