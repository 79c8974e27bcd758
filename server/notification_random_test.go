package server

import (
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/catalog"
)

// channelVocabulary has statements about notifications and statements that can interfere with them. See
// vocabulary for the format. # is replaced by a number that is unique to the statement.
const channelVocabulary = `
listen c? | listen c? | listen "Größe?" | listen c?; listen "C""?""" | unlisten c?; listen c? | listen c1; listen c2; listen c3
unlisten c? | unlisten "Größe?" | unlisten * | unlisten "C""?""" | listen c?; unlisten c?
notify c?, '#' | notify c?, '#' | notify "Größe?", 'ö#' | notify "C""?""", '#' | notify c?, '#'; notify c1, '#' | notify c?, '#'
select pg_notify('c?', '#') | select pg_notify('c' || g, '#.' || g) from generate_series(1, 3) g | notify c?, '#'; select 1/0 | notify c2, '#'; notify c2, '#'; notify c2, '#+'
insert into watched values (#) | insert into watched values (#), (-#)
select starts('c?') | select stops('c?') | select starts('c?'), stops('c?') | do $$ begin execute 'listen c?'; perform pg_notify('c?', '#'); end $$
select pg_listening_channels() | select count(*) from pg_listening_channels()
begin | begin | begin | commit | commit | commit | rollback | commit and chain | begin; notify c?, '#'; commit
savepoint a | savepoint b | rollback to a | rollback to b | release a
select 1 | select 1 | select 1 | select 1/0 | show client_encoding
create temp table mine (i int) | drop table mine | select pg_try_advisory_lock(?) | select pg_advisory_unlock_all()
set client_encoding = 'LATIN1' | set client_encoding = 'UTF8' | discard all
`

// TestRandomNotifications checks that sessions that run random statements receive the same
// notifications as from PostgreSQL, in the same order and before the same replies.
func TestRandomNotifications(t *testing.T) {
	pgtest.Race(t)
	t.Parallel()
	const sessions = 4
	steps := pgtest.Rounds(500, 2000)
	r := newRig(t, trust, withPoolSize(sessions))
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	r.cluster.Exec(0, "create database own")
	r.execInBothDatabases(listenSchema)
	b := newSQLGenerator(pgtest.Seed(t), channelVocabulary)
	direct, pooled := make([]*notifyClient, sessions), make([]*notifyClient, sessions)
	for i := range sessions {
		direct[i], pooled[i] = r.directNotifyClient("own"), &notifyClient{r.raw()}
	}
	since := make([]map[string]int, sessions)
	var log []string
	for n := range steps {
		client, sql := b.IntN(sessions), strings.ReplaceAll(b.statement(), "#", fmt.Sprint(n))
		if client >= 2 { // These sessions never change their encoding.
			sql = strings.ReplaceAll(sql, "LATIN1", "UTF8")
		}
		frames, text := mQuery(sql), sql
		if b.IntN(3) == 0 {
			frames, text = concat(mUnnamed(sql), mSync()), "extended: "+sql
		}
		want := direct[client].step(frames)
		got := pooled[client].step(frames)
		switch {
		case strings.HasSuffix(want, "Z:I"):
			since[client] = direct[client].listensSince(since[client], n)
		case strings.HasSuffix(want, "C:COMMIT Z:T"): // After COMMIT AND CHAIN, a channel that has ended can begin again.
			since[client] = direct[client].listensSince(since[client], n)
			maps.DeleteFunc(since[client], func(_ string, began int) bool { return began == n })
		}
		log = append(log, fmt.Sprintf("%d: %s -> %s", client, text, want))
		if dropEarlyNotifications(got, since[client]) != dropEarlyNotifications(want, since[client]) {
			t.Fatalf("%s\ngot %s", strings.Join(log[max(0, len(log)-60):], "\n"), got)
		}
	}
}

// listensSince returns, for each of the client's channels, the step at which it began to listen.
func (c *notifyClient) listensSince(before map[string]int, now int) map[string]int {
	since := map[string]int{}
	for _, word := range strings.Fields(c.step(mQuery("select pg_listening_channels()"))) {
		if channel, ok := strings.CutPrefix(word, "D:"); ok {
			since[channel] = now
			if earlier, ok := before[channel]; ok {
				since[channel] = earlier
			}
		}
	}
	return since
}

// dropEarlyNotifications removes notifications that were sent before the client listened to their
// channel. PostgreSQL may deliver those to a session that already listens to other channels, if a
// transaction kept it from reading the queue.
func dropEarlyNotifications(answer string, since map[string]int) string {
	return notificationPattern.ReplaceAllStringFunc(answer, func(word string) string {
		m := notificationPattern.FindStringSubmatch(word)
		if sent, _ := strconv.Atoi(m[2]); sent < since[m[1]] {
			return ""
		}
		return word
	})
}

var notificationPattern = regexp.MustCompile(`A:\w+/([^/]*)/[^0-9]*(\d+)\S* `)
