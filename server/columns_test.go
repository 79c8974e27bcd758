package server

import (
	"encoding/binary"
	"testing"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
)

// TestCachedColumnsChange checks that a driver that caches a statement's description gets an error when
// the columns change, even on a server connection that never saw the old columns.
func TestCachedColumnsChange(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(2))
	other, hold := r.raw(), r.raw()
	for _, target := range []byte{'S', 'P'} {
		c := r.raw()
		c.do("create table wide (a int, b int)", "C:CREATE_TABLE Z:I")
		parse, bind, run := mParse("s", "select * from wide"), mBind("", "s"), concat(mExecute("", 0), mSync())
		if target == 'S' {
			c.send(concat(parse, mDescribe('S', "s"), bind, run))
			c.want(1, "1 t T 2 C:SELECT_0 Z:I")
		} else {
			c.send(concat(parse, bind, mDescribe('P', ""), run))
			c.want(1, "1 2 T C:SELECT_0 Z:I")
		}
		hold.do("begin", "C:BEGIN Z:T") // This takes the server connection that has the statement.
		hold.do("insert into t values ('x')", "C:INSERT_0_1 Z:T")
		other.do("alter table wide add c int", "C:ALTER_TABLE Z:I")
		c.send(concat(bind, run))
		if code, routine := c.readFailure(); code != "0A000" || routine != pgerr.RevalidateRoutine {
			t.Errorf("describe %c: %q of %q", target, code, routine)
		}
		c.send(concat(mClose('S', "s"), parse, mDescribe('S', "s"), bind, run))
		c.want(1, "3 1 t T 2 C:SELECT_0 Z:I")
		hold.do("rollback", "C:ROLLBACK Z:I")
		c.do("drop table wide", "C:DROP_TABLE Z:I")
	}
}

// readFailure reads the reply to a batch and returns the SQLSTATE and routine of its error.
func (c *rawClient) readFailure() (code, routine string) {
	c.t.Helper()
	for {
		typ, body, err := c.frame()
		switch {
		case err != nil:
			c.t.Fatal(err)
		case typ == wire.ErrorResponse:
			e := wire.ParseError(body)
			code, routine = e.Code, e.Routine
		case typ == wire.ReadyForQuery:
			return code, routine
		}
	}
}

// TestOwnNotifications checks that a session's own notifications, and no others, carry the process ID
// that it got at login.
func TestOwnNotifications(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(2))
	first, c, other := r.raw(), r.raw(), r.raw()
	first.do("select 1", "T D:1 C:SELECT_1 Z:I")
	c.do("listen news", "C:LISTEN Z:I")
	c.send(mQuery("notify news, 'mine'"))
	if pid := c.notifierPID(); pid != c.pid {
		t.Errorf("process id %d instead of %d", pid, c.pid)
	}
	other.do("notify news, 'theirs'", "C:NOTIFY Z:I")
	if pid := c.notifierPID(); pid == c.pid || pid == 0 {
		t.Errorf("process ID %d is not that of another session", pid)
	}
}

// notifierPID returns the sender's process ID from the next notification.
func (c *rawClient) notifierPID() uint32 {
	c.t.Helper()
	for {
		typ, body, err := c.frame()
		if err != nil {
			c.t.Fatal(err)
		}
		if typ == wire.NotificationResponse {
			return binary.BigEndian.Uint32(body)
		}
	}
}

// TestSupersededColumns checks that a session gets an error after another session has detected that a
// result type changed, even on a server connection that never saw the old type. Sessions that prepared
// the statement later, or in another database, are unaffected.
func TestSupersededColumns(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	r.cluster.Exec(0, "create database twin")
	bind, run := mBind("", "s"), concat(mExecute("", 0), mSync())
	parse := mParse("s", "select a from changing")
	start := func(options ...string) *rawClient {
		c := r.raw(options...)
		c.send(concat(parse, mDescribe('S', "s"), bind, run))
		c.want(1, "1 t T 2 C:SELECT_0 Z:I")
		return c
	}
	admin, twin := r.raw(), r.raw("database", "twin")
	admin.do("create table changing (a int)", "C:CREATE_TABLE Z:I")
	twin.do("create table changing (a int)", "C:CREATE_TABLE Z:I")
	finder, c, inTx, described, elsewhere := start(), start(), start(), start(), start("database", "twin")
	admin.do("alter table changing alter a type text", "C:ALTER_TABLE Z:I")
	finder.send(concat(bind, run))
	finder.want(1, "E:0A000 Z:I")
	r.pools.Reconnect("") // No server connection has the statement after this.
	c.send(concat(bind, run))
	if code, routine := c.readFailure(); code != "0A000" || routine != pgerr.RevalidateRoutine {
		t.Errorf("%q of %q", code, routine)
	}
	c.send(concat(mClose('S', "s"), parse, mDescribe('S', "s"), bind, run, bind, run))
	c.want(2, "3 1 t T 2 C:SELECT_0 Z:I 2 C:SELECT_0 Z:I")
	described.send(concat(mDescribe('S', "s"), mSync()))
	described.want(1, "E:0A000 Z:I")
	inTx.do("begin", "C:BEGIN Z:T")
	inTx.send(concat(bind, run))
	inTx.want(1, "E:0A000 Z:E")
	inTx.do("rollback", "C:ROLLBACK Z:I")
	elsewhere.send(concat(bind, run))
	elsewhere.want(1, "2 C:SELECT_0 Z:I")
	inTx.send(concat(bind, run, mClose('S', "s"), parse, bind, run))
	inTx.want(2, "E:0A000 Z:I 3 1 2 C:SELECT_0 Z:I")
}
