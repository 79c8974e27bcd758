package server

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
)

// mBindCount returns a Bind message that declares n parameters and contains m.
func mBindCount(n, m int) []byte {
	b := append([]byte(nil), 0, 0, 0, 0)
	b = binary.BigEndian.AppendUint16(b, uint16(n))
	for range m {
		b = append(b, 0, 0, 0, 1, '1')
	}
	return wire.AppendFrame(nil, wire.Bind, append(b, 0, 0))
}

// rareProtocolCases returns protocol sequences that few drivers use.
func rareProtocolCases() []protocolCase {
	const int4pl, intDiv = 177, 154
	many := make([]string, 65535)
	for i := range many {
		many[i] = fmt.Sprintf("$%d::int", i+1)
	}
	sum := "select array_length(array[" + strings.Join(many, ",") + "], 1)"
	return []protocolCase{
		{"function calls", []step{
			{mCall(int4pl, "40", "2"), "V Z:I"},
			{mCall(intDiv, "1", "0"), "E:22012 Z:I"},
			{mCall(1), "E:42883 Z:I"},
			{concat(mCall(int4pl, "1", "2"), mQuery("select 1")), "V Z:I T D:1 C:SELECT_1 Z:I"}}},
		{"65535 parameters", []step{
			{concat(mParse("", sum), mBindCount(65535, 65535), mExecute("", 0), mSync()), "1 2 D:65535 C:SELECT_1 Z:I"}}},
		{"more parameters than declared", []step{
			{concat(mParse("", "select $1::int"), mBindCount(1, 1000000), mExecute("", 0), mSync()), "1 E:08P01 Z:I"},
			{mQuery("select 1"), "T D:1 C:SELECT_1 Z:I"}}},
		{"fewer parameters than declared", []step{
			{concat(mParse("", "select $1::int"), mBindCount(30000, 1), mExecute("", 0), mSync()), "1 E:08P01 Z:I"},
			{mQuery("select 1"), "T D:1 C:SELECT_1 Z:I"}}},
		{"a pipeline of errors", []step{
			{concat(mUnnamed("select 1"), mUnnamed("select 1/0"), mUnnamed("select 2"), mSync(), mUnnamed("select 3"), mSync(), mUnnamed("selec"), mSync(), mQuery("select 4")),
				"1 2 D:1 C:SELECT_1 1 E:22012 Z:I 1 2 D:3 C:SELECT_1 Z:I E:42601 Z:I T D:4 C:SELECT_1 Z:I"}}},
		{"many statements in one", []step{
			{mQuery("select 1; insert into t values ('m'); select 2, 3; begin; select 4; commit; select 1/0; select 5"),
				"T D:1 C:SELECT_1 C:INSERT_0_1 T D:2,3 C:SELECT_1 C:BEGIN T D:4 C:SELECT_1 C:COMMIT E:22012 Z:I"},
			{mQuery("copy t from stdin; select 1; copy (select 'x') to stdout"), "G"},
			{concat(mData("y\n"), mDone()), "C:COPY_1 T D:1 C:SELECT_1 H d c C:COPY_1 Z:I"}}},
		{"flush after each message", []step{
			{concat(mParse("", "select generate_series(1, 4)"), mFlush()), "1"},
			{concat(mBind("", ""), mFlush()), "2"},
			{concat(mDescribe('P', ""), mFlush()), "T"},
			{concat(mExecute("", 3), mFlush()), "D:1 D:2 D:3 s"},
			{concat(mExecute("", 3), mFlush()), "D:4 C:SELECT_1"},
			{mSync(), "Z:I"}}},
		{"two portals in turn", []step{
			{mQuery("begin"), "C:BEGIN Z:T"},
			{concat(mParse("g", "select generate_series($1::int, $1::int + 2)"), mBind("a", "g", "10"), mBind("b", "g", "20"), mExecute("a", 1), mExecute("b", 2), mExecute("a", 5), mSync()),
				"1 2 2 D:10 s D:20 D:21 s D:11 D:12 C:SELECT_2 Z:T"},
			{concat(mExecute("b", 0), mClose('S', "g"), mSync()), "D:22 C:SELECT_1 3 Z:T"},
			{mQuery("commit"), "C:COMMIT Z:I"}}},
		{"notifications to oneself", []step{
			{mQuery("listen rare"), "C:LISTEN Z:I"},
			{mQuery("notify rare, 'one'"), "C:NOTIFY A Z:I"},
			{concat(mQuery("begin"), mQuery("notify rare"), mQuery("select 1"), mQuery("commit")),
				"C:BEGIN Z:T C:NOTIFY Z:T T D:1 C:SELECT_1 Z:T C:COMMIT A Z:I"},
			{mQuery("unlisten *"), "C:UNLISTEN Z:I"},
			{mQuery("discard all"), "C:DISCARD_ALL Z:I"}}},
	}
}

// TestRareProtocolCases checks that rarely used protocol sequences get the expected replies, both
// through pgherd and on a direct connection.
func TestRareProtocolCases(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withLoops(2), withPoolSize(1))
	secret, _ := r.server.auth.Users().ServerSecret("bench")
	direct := &rig{T: t, addr: r.cluster.Node(0).Address()}
	for _, x := range rareProtocolCases() {
		pgtest.Step(t, x.name, func(t *testing.T) {
			c := direct.dialRaw()
			c.t = t
			c.login("bench", secret, "bench")
			x.run(c, sendWhole)
			c.conn.Close()
			c = r.raw()
			c.t = t
			x.run(c, sendWhole)
			c.conn.Close()
		})
	}
}

// TestNegotiation checks that a client that requests an unsupported protocol version or option gets
// exactly one NegotiateProtocolVersion.
func TestNegotiation(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	for _, c := range []struct {
		name    string
		version uint32
		options []string
		want    string // want describes the NegotiateProtocolVersion message.
	}{
		{"a future version", 3<<16 | 7, nil, "3.2 []"},
		{"3.1", 3<<16 | 1, nil, "3.0 []"},
		{"options", wire.Version32, []string{"_pq_.b", "1", "_pq_.a", "x"}, "3.2 [_pq_.b _pq_.a]"},
		{"both", 3<<16 | 9999, []string{"_pq_.test_protocol_negotiation", ""}, "3.2 [_pq_.test_protocol_negotiation]"},
	} {
		client := r.dialRaw()
		packet := wire.AppendStartup(nil, append([]string{"user", "bench", "database", "bench"}, c.options...)...)
		binary.BigEndian.PutUint32(packet[4:], c.version)
		client.send(packet)
		typ, body, err := client.frame()
		if err != nil || typ != wire.NegotiateVersion {
			t.Fatalf("%s: got %q, %v", c.name, typ, err)
		}
		names := strings.Split(strings.TrimRight(string(body[8:]), "\x00"), "\x00")
		if names[0] == "" {
			names = nil
		}
		got := fmt.Sprintf("%d.%d %v", binary.BigEndian.Uint16(body), binary.BigEndian.Uint16(body[2:]), names)
		if n := int(binary.BigEndian.Uint32(body[4:])); got != c.want || n != len(names) {
			t.Errorf("%s: got %s (%d names), want %s", c.name, got, n, c.want)
		}
		if got := client.until('Z'); got != "R Z:I" {
			t.Errorf("%s: then %s", c.name, got)
		}
	}
}

// Ensure that a value of hundreds of megabytes passes both ways while the heap
// stays small.
func TestHugeValue(t *testing.T) {
	const size = 200 << 20
	r := singleNodeRig(t, withPoolSize(1))
	c := r.raw()
	c.do("select 1", "T D:1 C:SELECT_1 Z:I")
	peak := watchHeap(t)
	c.send(mQuery("select repeat('x', 209715200)"))
	if n := c.skipTo(wire.DataRow); n != 2+4+size {
		t.Errorf("a row of %d bytes", n)
	}
	c.want(1, "C:SELECT_1 Z:I")
	c.send(mParse("", "select length($1)"))
	head, at := wire.Begin(nil, wire.Bind)
	head = append(head, 0, 0, 0, 0, 0, 1)
	head = binary.BigEndian.AppendUint32(head, size)
	message.SetLength(head[at:], len(head)-1+size+2)
	c.send(head)
	block := bytes.Repeat([]byte("y"), 1<<20)
	for range size >> 20 {
		c.send(block)
	}
	c.send([]byte{0, 0}, mExecute("", 0), mSync())
	c.until('1')
	if got := c.replies(1); got != fmt.Sprintf("2 D:%d C:SELECT_1 Z:I", size) {
		t.Errorf("got %s", got)
	}
	if used := peak(); used > 32<<20 {
		t.Errorf("the heap has grown by %d MB to pass %d on", used>>20, size>>20)
	}
}

// skipTo discards frames up to and including the next one of the given type, and returns the length of
// its body.
func (c *rawClient) skipTo(typ byte) int64 {
	c.t.Helper()
	for {
		_ = c.conn.SetReadDeadline(time.Now().Add(testTimeout))
		var head [wire.HeaderLen]byte
		if _, err := io.ReadFull(c.conn, head[:]); err != nil {
			c.t.Fatal(err)
		}
		got, size := wire.Peek(head[:])
		n, err := io.CopyN(io.Discard, c.conn, int64(size-wire.HeaderLen))
		if err != nil {
			c.t.Fatal(err)
		}
		if got == typ {
			return n
		}
	}
}

// TestBigBatch checks that a batch completes when both the batch and its replies exceed all buffers, so
// that they must flow at the same time.
func TestBigBatch(t *testing.T) {
	t.Parallel()
	const n = 3000
	r := singleNodeRig(t, withPoolSize(1))
	value := strings.Repeat("v", 4000)
	for _, b := range []struct {
		name      string
		item, end []byte
	}{
		{"extended", concat(mBind("", "big", value), mExecute("", 0)), mSync()},
		{"a query each", mQuery("select '" + value + "'"), nil},
	} {
		c := r.raw()
		c.send(concat(mParse("big", "select $1::text"), mSync()))
		c.want(1, "1 Z:I")
		sent := make(chan error, 1)
		go func() {
			_, err := c.conn.Write(append(bytes.Repeat(b.item, n), b.end...))
			sent <- err
		}()
		rows := 0
		for rows < n {
			typ, body, err := c.frame()
			if err != nil {
				t.Fatalf("%s: after %d answers: %v", b.name, rows, err)
			}
			if typ == wire.DataRow {
				if got := rowValues(body)[0]; got != value {
					t.Fatalf("%s: row %d is %.20q", b.name, rows, got)
				}
				rows++
			}
		}
		if err := <-sent; err != nil {
			t.Errorf("%s: %v", b.name, err)
		}
		c.conn.Close()
	}
}

// TestErrorsArriveBeforeSync checks that errors from the node and from pgherd reach a client that has
// sent neither Sync nor Flush, and that the batch ends at its Sync.
func TestErrorsArriveBeforeSync(t *testing.T) {
	t.Parallel()
	r := standbyRig(t)
	long := bytes.Repeat([]byte("x"), 5<<10)
	for _, c := range []struct {
		name   string
		before string
		send   []byte
		want   string
	}{
		{"of the node", "", mParse("", "select * from nowhere"), "E:42P01 Z:I"},
		{"of a named statement", "", mParse("s", "select * from nowhere"), "E:42P01 Z:I"},
		{"of a portal", "", mUnnamed("select 1/0"), "E:22012 Z:I"},
		{"in a block", "begin", mParse("", "select * from nowhere"), "E:42P01 Z:E"},
		{"in a block that has written", "begin; insert into t values ('x')", mBind("", "none"), "E:26000 Z:E"},
		{"in a failed block", "begin; select 1/0", mParse("", "select 1"), "E:25P02 Z:E"},
		{"of a setting", "", mParse("", "set pgherd.route = 'nowhere'"), "E:22023 Z:I"},
		{"of EXPLAIN ROUTE", "", mParse("", "explain route"), "E:42601 Z:I"},
		{"behind a large one", "", concat(mParse("", "select '"+string(long)+"'"), mParse("", "selec")), "E:42601 Z:I"},
	} {
		client := r.raw()
		if c.before != "" {
			client.send(mQuery(c.before))
			client.until('Z')
		}
		client.send(c.send)
		got := client.until('E')
		client.send(mSync())
		got = got[strings.LastIndex(got, "E:"):] + " " + client.until('Z')
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
		client.conn.Close()
	}
}

// TestQueryWithinBatch checks that a Query or FunctionCall in the middle of a batch runs together with
// the preceding messages, as in PostgreSQL before 18. The next client gets a clean server connection.
func TestQueryWithinBatch(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	insert := mUnnamed("insert into t values ('x')")
	for _, c := range []struct {
		send []byte
		n    int
		want string
	}{
		{concat(insert, mQuery("select 5"), mSync()), 2, "1 2 C:INSERT_0_1 T D:5 C:SELECT_1 Z:I Z:I"},
		{concat(insert, mQuery("select 1/0"), mSync()), 2, "1 2 C:INSERT_0_1 E:22012 Z:I Z:I"},
		{concat(insert, mCall(177, "1", "2"), mSync()), 2, "1 2 C:INSERT_0_1 V Z:I Z:I"},
		{concat(insert, mQuery("select 5"), insert, mSync()), 2, "1 2 C:INSERT_0_1 T D:5 C:SELECT_1 Z:I 1 2 C:INSERT_0_1 Z:I"},
		{concat(mUnnamed("select 1"), mFlush(), mQuery("begin"), mSync(), mQuery("rollback")), 3, "1 2 D:1 C:SELECT_1 C:BEGIN Z:T Z:T C:ROLLBACK Z:I"},
		{concat(mUnnamed("begin"), mQuery("select 1"), mSync(), mQuery("rollback")), 3, "1 2 C:BEGIN T D:1 C:SELECT_1 Z:T Z:T C:ROLLBACK Z:I"},
		{concat(mParse("", "select 1"), mQuery("select 1"), mQuery("select 2")), 2, "1 T D:1 C:SELECT_1 Z:I T D:2 C:SELECT_1 Z:I"},
		{concat(mUnnamed("selec"), mQuery("select 1"), mSync(), mQuery("select 2")), 2, "E:42601 Z:I T D:2 C:SELECT_1 Z:I"},
	} {
		client := r.raw()
		client.send(c.send)
		client.want(c.n, c.want)
		client.conn.Close()
		r.raw().do("select 'next'", "T D:next C:SELECT_1 Z:I")
	}
	r.raw().do("select count(*) from t", "T D:4 C:SELECT_1 Z:I")
}
