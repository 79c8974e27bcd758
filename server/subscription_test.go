package server

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/catalog"
)

// notifyClient is a client that separates notifications from replies, because the arrival time of a
// notification sent to an idle client is not deterministic.
type notifyClient struct{ *rawClient }

// step sends frames and describes the notifications and the reply up to ReadyForQuery.
func (c *notifyClient) step(frames ...[]byte) string {
	c.send(frames...)
	var all []string
	for {
		typ, body, err := c.frame()
		switch {
		case err != nil:
			return fmt.Sprint(strings.Join(all, " "), err)
		case typ == wire.NotificationResponse:
			all = c.insertNotification(all, body)
		case typ == wire.ReadyForQuery:
			return strings.Join(append(all, describe(typ, body)), " ")
		case typ != wire.ParameterStatus && typ != wire.NoticeResponse && typ != wire.ParseComplete && typ != wire.BindComplete:
			all = append(all, describe(typ, body))
		}
	}
}

// insertNotification inserts a notification after earlier notifications and before the reply.
func (c *notifyClient) insertNotification(all []string, body []byte) []string {
	pid := binary.BigEndian.Uint32(body)
	channel, _, _ := wire.CString(body[4:])
	from := "other"
	if pid == c.pid {
		from = "own"
	}
	payload, _, _ := wire.CString(body[4+len(string(channel))+1:])
	i := 0
	for i < len(all) && strings.HasPrefix(all[i], "A:") {
		i++
	}
	return append(all[:i:i], append([]string{"A:" + from + "/" + string(channel) + "/" + string(payload)}, all[i:]...)...)
}

// listenScripts are the steps of two sessions, a and b. An uppercase name selects the extended
// protocol.
var listenScripts = []string{
	`a listen news|a notify news, 'mine'|b notify news, 'yours'|a select 1|a unlisten news|b notify news|a select 2`,
	`a listen one; listen two|b notify two|b notify one, '1'|a select 1|a unlisten *|b notify one|a select 1`,
	`a begin|a listen x|b notify x, 'early'|a commit|b notify x, 'late'|a select 1`,
	`a begin|a listen x|a rollback|b notify x|a select 1`,
	`a begin|a listen x|a savepoint s|a listen y|a rollback to s|a commit|b notify x|b notify y|a select 1`,
	`a listen x|a begin|a unlisten x|a rollback|b notify x|a select 1`,
	`a listen x|a listen y|a begin|a savepoint s|a unlisten x|a rollback to s|a unlisten y|a commit|b notify x|b notify y|a select 1`,
	`a listen x|a begin|a select 1|a unlisten *|a listen y|a commit|b notify x|b notify y|a select 1`,
	`a listen x|a begin|b notify x, '1'|a select 1|a notify x, '2'|a select 2|a commit|a select 3`,
	`a listen x|a begin|a notify x|a rollback|a select 1`,
	`a begin; listen x; notify x, 'same'; commit|a listen x; notify x, 'again'|a notify x, 'third'`,
	`a listen "Odd ""name"""|a listen Mixed|b notify "Odd ""name""", 'q'|b notify mixed, 'm'|b notify "Mixed"|a select 1`,
	`a listen x|a discard all|b notify x|a select 1|a listen x|b notify x|a select 1`,
	`a listen x|a listen "Y"|a select pg_listening_channels()|a select count(*) from pg_listening_channels() c where c = 'Y'|a unlisten x|a select * from pg_listening_channels()`,
	`a listen x|a listen y|a unlisten x; listen x|a select pg_listening_channels()`,
	`a listen x|a begin|a set client_encoding = 'LATIN1'|a listen y|a commit|b notify x|b notify y|a select pg_listening_channels()`,
	`a listen x|a begin|a select pg_listening_channels()|a commit|b notify x|a select 1`,
	`a select starts('f')|b notify f, 'by function'|a select 1|a select pg_listening_channels()|a select stops('f')|b notify f|a select 1`,
	`a do $$ begin execute 'listen d'; end $$|b notify d|a select 1`,
	`a listen t|b insert into watched values (1)|a select 1|a insert into watched values (2)|a select 2`,
	`A listen x|A notify x, 'e'|b notify x, 'f'|A select 1|A unlisten x|b notify x|A select 1`,
	`a create temp table mine(i int)|a listen x|b notify x|a select count(*) from mine|a drop table mine|b notify x|a select 1`,
	`a select pg_advisory_lock(1)|a listen x|b notify x|a select pg_advisory_unlock(1)|b notify x|a notify x, 'own'`,
	`a listen x|b listen x|a notify x, 'a'|b notify x, 'b'|a select 1|b select 1`,
	`a listen x|a select 1/0|b notify x|a select 1/0|a begin|a select 1/0|b notify x|a rollback`,
	`a listen x|b notify x|a unlisten x|b notify x|a select 1`,
	`a listen x|a listen y|a begin|a select 1|b notify x|b notify y|a unlisten x|a commit|a select 1`,
	`a listen x; listen y; listen z|a begin|a unlisten x; unlisten z|a commit|b notify x; notify y; notify z|a select 1`,
	`a listen x|a begin|b notify x|a commit|a select 1`,
	`a listen x|a begin|b notify x, 'old'|a listen y|a unlisten x|a notify y, 'new'|a commit|a select 1`,
	`a listen x|a set client_encoding = latin1|b select pg_notify('x', U&'\00e9')|a select 1|a reset client_encoding|b select pg_notify('x', U&'\00e9')|a select 1`,
}

const listenSchema = `create function starts(c text) returns void language plpgsql as $$ begin execute format('listen %I', c); end $$;
create function stops(c text) returns void language plpgsql as $$ begin execute format('unlisten %I', c); end $$;
create table watched (i int);
create function tell() returns trigger language plpgsql as $$ begin perform pg_notify('t', new.i::text); return null; end $$;
create trigger tell after insert on watched for each row execute function tell()`

// TestNotificationsAsInPostgreSQL checks that listening sessions receive the same replies and
// notifications as from PostgreSQL.
func TestNotificationsAsInPostgreSQL(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(3))
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	mustExec(t, r.connect(), listenSchema)
	for _, script := range listenScripts {
		want := r.playScript(script, func() *notifyClient { return r.directNotifyClient("bench") })
		got := r.playScript(script, func() *notifyClient { return &notifyClient{r.raw()} })
		for i, step := range strings.Split(script, "|") {
			if got[i] != want[i] {
				t.Errorf("%s\n at %s\n got  %s\n want %s", script, step, got[i], want[i])
				break
			}
		}
	}
}

// TestNotificationBeforeListenIsAnswered checks that a notification sent after the backend has executed
// LISTEN arrives exactly once, even if the listening connection is established later.
func TestNotificationBeforeListenIsAnswered(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(3))
	a, b, node := r.raw(), r.connect(), r.cluster.Conn(0)
	// BEGIN is sent alone, because several statements in one Query may be DDL and make pgherd check
	// logins again.
	a.do("begin", "C:BEGIN Z:T")
	a.do("notify y", "C:NOTIFY Z:T")
	mustExec(t, b, "notify x") // Both sessions have used a server connection after this.
	a.do("commit", "C:COMMIT Z:I")
	mustExec(t, node, "begin; lock table pg_catalog.pg_database") // The lock blocks new logins.
	a.send(mQuery("listen x"))
	pgtest.Await(t, 10*time.Second, "the session's server to listen", func() (listens bool) {
		// Otherwise the transaction keeps seeing its first snapshot.
		mustExec(t, node, "select pg_stat_clear_snapshot()")
		err := node.QueryRow(t.Context(), "select exists (select from pg_stat_get_activity(null) where state = 'idle' and query ~ 'pg_listening_channels')").Scan(&listens)
		return err == nil && listens
	})
	mustExec(t, b, "notify x")
	mustExec(t, b, "notify x")
	mustExec(t, node, "commit")
	a.want(1, "C:LISTEN A A Z:I")
	mustExec(t, b, "notify x")
	if got := a.until('A'); got != "A" {
		t.Errorf("got %s, want a notification", got)
	}
	a.do("select 1", "T D:1 C:SELECT_1 Z:I")
}

func (r *rig) playScript(script string, connect func() *notifyClient) (answers []string) {
	clients := map[string]*notifyClient{"a": connect(), "b": connect()}
	for _, step := range strings.Split(script, "|") {
		client, sql, _ := strings.Cut(step, " ")
		frames := mQuery(sql)
		if client == "A" {
			frames = concat(mUnnamed(sql), mSync())
		}
		answers = append(answers, clients[strings.ToLower(client)].step(frames))
	}
	for _, c := range clients {
		c.conn.Close()
	}
	return answers
}

// directNotifyClient returns a notifyClient that is connected directly to PostgreSQL.
func (r *rig) directNotifyClient(database string) *notifyClient {
	secret, _ := r.server.auth.Users().ServerSecret("bench")
	direct := &rig{T: r.T, addr: r.cluster.Node(0).Address()}
	c := direct.dialRaw()
	c.login("bench", secret, database)
	c.send(mQuery("select pg_backend_pid()"))
	_, _ = fmt.Sscanf(c.until('Z'), "T D:%d", &c.pid)
	return &notifyClient{c}
}

// TestChannelsInUnseenPartOfBatch uses the session's channels where pgherd cannot see that at the start of the batch.
func TestChannelsInUnseenPartOfBatch(t *testing.T) {
	t.Parallel()
	r := standbyRig(t)
	const channels = "select pg_listening_channels()"
	for name, start := range map[string][]byte{
		"Flush":                concat(mUnnamed("select 1"), mFlush()),
		"Describe":             concat(mParse("", "table t"), mDescribe('S', ""), mFlush()),
		"Describe, on primary": concat(mParse("", "/*pgherd: primary*/ table t"), mDescribe('S', ""), mFlush()),
		"long message":         mUnnamed("select 1" + longPadding),
		"nothing":              nil,
	} {
		for _, sql := range []string{channels, "unlisten x", "unlisten *", "listen z", "select 2", "execute channels"} {
			pair := newClientPair(r, "bench", nil)
			var got [2]string
			for i, c := range []*rawClient{pair.direct, pair.pooled} {
				c.firstValue("listen x; listen y; prepare channels as " + channels)
				c.send(start, mUnnamed(sql), mSync(), mQuery(channels))
				got[i] = c.replies(2)
				c.conn.Close()
			}
			if got[0] != got[1] {
				t.Errorf("%s behind %s:\n got %s\nwant %s", sql, name, got[1], got[0])
			}
		}
	}
}
