package server

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/internal/charset"
)

// vocabulary has the statements of the random sessions. Each line is a kind of statement, with variants
// separated by "|". ? is replaced by a small number.
const vocabulary = `
set work_mem = '?MB' | set work_mem to default | reset work_mem | set local work_mem = '?MB'
set search_path = s?, "Odd one" | set search_path to s? | reset search_path | set local search_path = s?
set datestyle = dmy | set datestyle = german | set datestyle to 'iso, mdy' | reset datestyle
set time zone 'Europe/Vienna' | set time zone interval '?' hour to minute | set timezone to default | set local time zone 'Asia/Tokyo'
set my.own = 'v?' | set local my.own = 'l?' | set session my.other to '?'
select set_config('my.own', 'c?', false) | select set_config('my.own', 'c?', true) | select set_config('work_mem', '?MB', false)
select set_config('search_path', 's?, public', false), set_config('my.other', 'x', 1 > 2)
set role reader | set session authorization reader | reset role | reset session authorization | set local role reader
set session characteristics as transaction isolation level repeatable read | reset default_transaction_isolation
set application_name = 'app ?' | set names 'LATIN1' | reset client_encoding | set client_min_messages = error
reset all | discard all | discard all | discard plans
set work_mem = '?MB'; set my.own = 'm?' | set work_mem = '?MB'; select 1/0 | begin; set my.own = 'b?'; commit | set work_mem = 'nonsense'
do $$ begin set work_mem = '9MB'; end $$ | do $$ begin perform set_config('statement_timeout', '?min', false); end $$
begin | begin | begin | commit | commit | commit | rollback | rollback and chain
select 1/0
prepare p as select ? | prepare q (int) as select $1 + ? | prepare "P p" as select set_config('my.own', 'p?', false) | prepare p as select pg_try_advisory_lock(?)
execute p | execute p | execute q(?) | execute q(?) | execute "P p" | explain (costs off) execute p
deallocate p | deallocate q | deallocate prepare "P p" | deallocate all | select 1; deallocate p
prepare r as select count(*) from where_am_i | execute r | execute r
create temp table mine (a int) | drop table mine | select count(*) from mine | insert into mine values (?) | discard temp
select pg_try_advisory_lock(?) | select pg_advisory_unlock(?) | select pg_advisory_unlock_all()
declare c cursor with hold for select generate_series(1, ?) | fetch c | close c | close all
listen l? | unlisten * | select count(*) from pg_listening_channels()
show work_mem | show search_path | show datestyle | show timezone | show application_name | show default_transaction_isolation
select current_user, session_user, coalesce(current_setting('my.own', true), ''), coalesce(current_setting('my.other', true), '') | show statement_timeout
select '2 jan 2026 12:00+00'::timestamptz | select here from where_am_i | select here from where_am_i
`

// sqlGenerator draws random statements from a vocabulary.
type sqlGenerator struct {
	*rand.Rand
	kinds [][]string
}

func newSQLGenerator(seed uint64, vocabulary string) sqlGenerator {
	b := sqlGenerator{Rand: rand.New(rand.NewPCG(seed, 0))}
	for _, line := range strings.Split(strings.TrimSpace(vocabulary), "\n") {
		b.kinds = append(b.kinds, strings.Split(line, " | "))
	}
	return b
}

func (b sqlGenerator) pick(list []string) string { return list[b.IntN(len(list))] }

func (b sqlGenerator) statement() string {
	text := b.pick(b.kinds[b.IntN(len(b.kinds))])
	return strings.ReplaceAll(text, "?", fmt.Sprint(1+b.IntN(3)))
}

// preparable returns a statement to prepare under the given name. It excludes:
//
//   - statements that use other prepared statements, because pgherd does not track nested names;
//   - FETCH, which returns no rows if it was prepared before its cursor was declared, for as
//     long as the backend keeps it;
//   - non-ASCII text, which another client encoding may be unable to represent;
//   - transaction control for p and q, because functions execute those names, and PostgreSQL
//     crashes if a function ends a savepoint that way.
func (b sqlGenerator) preparable(name string) string {
	sql := b.statement()
	for !charset.IsASCII(sql) || notPreparable.MatchString(sql) || name != "n" && transactionControl.MatchString(sql) {
		sql = b.statement()
	}
	return sql
}

var (
	notPreparable      = regexp.MustCompile("execute|deallocate|prepare|fetch")
	transactionControl = regexp.MustCompile("^(begin|commit|rollback|savepoint|release)")
)

// message returns a random batch in a random protocol, and its description.
func (b sqlGenerator) message() (text string, send []byte) {
	switch b.IntN(12) {
	case 0, 1, 2:
		sql := b.statement()
		return "extended: " + sql, concat(mUnnamed(sql), mSync())
	case 3:
		name := b.pick([]string{"p", "q", "n"})
		sql := b.preparable(name)
		return "parse " + name + ": " + sql, concat(mParse(name, sql), mSync())
	case 4, 5:
		name := b.pick([]string{"p", "n", "P p"})
		return "bind " + name, concat(mBind("", name), mExecute("", 0), mSync())
	case 6:
		name := b.pick([]string{"p", "q", "n"})
		return "close " + name, concat(mClose('S', name), mSync())
	case 7:
		one, two := b.statement(), b.statement()
		for strings.Contains(one, "reset") || strings.Contains(one, "default") || strings.Contains(one, "discard") {
			one = b.statement() // pgherd restores the startup values only after the batch.
		}
		for mayControlTransaction(one) && mayControlTransaction(two) {
			// After a ROLLBACK outside a block, PostgreSQL fails with "unexpected state ABORT_PENDING".
			two = b.statement()
		}
		return "pipeline: " + one + " ;; " + two, concat(mParse("", one), mBind("", ""), mExecute("", 0), mParse("", two), mBind("", ""), mExecute("", 0), mSync())
	case 8:
		name := b.pick([]string{"my.own", "work_mem", "my.other", "app.tenant"})
		return "set_config by parameter: " + name, concat(mParse("", "select set_config($1, $2, $3)"), mBind("", "", name, "2MB", b.pick([]string{"t", "f"})), mExecute("", 0), mSync())
	}
	sql := b.pick(b.kinds[b.IntN(len(b.kinds))])
	if b.IntN(4) == 0 {
		sql = b.pick([]string{"savepoint a", "savepoint b", "rollback to a", "rollback to b", "release a", "release b"})
	}
	sql = strings.ReplaceAll(sql, "?", fmt.Sprint(1+b.IntN(3)))
	return sql, mQuery(sql)
}

// mayControlTransaction reports whether a statement may begin or end a transaction. EXECUTE can run any
// statement.
func mayControlTransaction(sql string) bool {
	return slices.Contains([]string{"begin", "commit", "rollback", "execute"}, strings.Fields(sql)[0])
}

// repliesMatch compares two replies. A custom parameter that a session never set may be empty instead
// of NULL, because another session defined it on the same backend.
func repliesMatch(got, want string) bool {
	words := func(s string) []string {
		return strings.Split(strings.NewReplacer(" ", ",", "D:", ",").Replace(s), ",")
	}
	return slices.EqualFunc(words(got), words(want), func(g, w string) bool { return g == w || g == "" && w == "null" })
}

// createVocabularySchema creates the objects that vocabulary refers to, in two databases.
func createVocabularySchema(r *rig) {
	r.cluster.Exec(0, "create role reader")
	r.cluster.Exec(0, "grant reader to bench")
	r.cluster.Exec(0, "create database own")
	for i := 1; i <= 3; i++ {
		r.execInBothDatabases(fmt.Sprintf("create schema s%d; create table s%d.where_am_i as select %d::int as here; grant usage on schema s%d to public; grant select on s%d.where_am_i to public", i, i, i, i, i))
	}
}

// TestSessionsAreFollowed checks that sessions that share server connections get the same replies as on
// dedicated connections, however they change their state.
func TestSessionsAreFollowed(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	const sessions, size, steps = 4, 2, 1500
	r := newRig(t, trust, withPoolSize(size))
	createVocabularySchema(r)
	seed := pgtest.Seed(t)
	b := newSQLGenerator(seed, vocabulary)
	var all []*clientPair
	for i := range sessions {
		all = append(all, newClientPair(r, "own", [][]string{nil, {"search_path", "s1, public", "application_name", "one"},
			{"options", "-c work_mem=3MB -c my.own=start", "TimeZone", "Asia/Tokyo"}, {"DateStyle", "German"}}[i]))
	}
	for range steps {
		text, send := b.message()
		nextRunnable(b, all, size).step(t, text, send)
	}
}

// nextRunnable picks a pair that can run without waiting. If all server connections are held, it picks
// one of the holders.
func nextRunnable(b sqlGenerator, all []*clientPair, size int) *clientPair {
	var holders []*clientPair
	for _, w := range all {
		if w.status != 'I' || w.mayBePinned {
			holders = append(holders, w)
		}
	}
	if len(holders) >= size {
		all = holders
	}
	return all[b.IntN(len(all))]
}
