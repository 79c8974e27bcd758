package server

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// rawClient is a protocol-level client that sends exactly the bytes that it is given.
type rawClient struct {
	t      *testing.T
	conn   net.Conn
	pid    uint32
	secret []byte
	params map[string]string
}

// testTimeout is how long a test waits for a reply or a condition.
const testTimeout = time.Minute

// dialRaw opens a connection and sends nothing.
func (r *rig) dialRaw() *rawClient {
	r.Helper()
	c, err := net.Dial("tcp", r.addr)
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() {
		pgtest.ExplainFailure(r)
		c.Close()
	})
	return &rawClient{t: r.T, conn: c, params: map[string]string{}}
}

// raw connects and logs in; the rig's server must trust its clients.
func (r *rig) raw(options ...string) *rawClient {
	r.Helper()
	c := r.dialRaw()
	c.send(wire.AppendStartup(nil, append([]string{"user", "bench", "database", "bench"}, options...)...))
	if got := c.until('Z'); !strings.HasSuffix(got, "Z:I") {
		r.Fatalf("login: %s", got)
	}
	return c
}

func (c *rawClient) send(parts ...[]byte) {
	c.t.Helper()
	_ = c.conn.SetWriteDeadline(time.Now().Add(testTimeout))
	for _, p := range parts {
		if _, err := c.conn.Write(p); err != nil {
			c.t.Fatalf("send: %v", err)
		}
	}
}

func (c *rawClient) frame() (byte, []byte, error) {
	_ = c.conn.SetReadDeadline(time.Now().Add(testTimeout))
	var head [wire.HeaderLen]byte
	if _, err := io.ReadFull(c.conn, head[:]); err != nil {
		return 0, nil, err
	}
	typ, size := wire.Peek(head[:])
	if size < 0 {
		return typ, nil, fmt.Errorf("frame %q has an invalid length", typ)
	}
	body := make([]byte, size-wire.HeaderLen)
	_, err := io.ReadFull(c.conn, body)
	return typ, body, err
}

// next describes the next frame, skipping notices and recording ParameterStatus and BackendKeyData. The
// description is the frame's type, followed by a row's values, a command tag, an error's SQLSTATE or
// the transaction status.
func (c *rawClient) next() string {
	for {
		typ, body, err := c.frame()
		switch {
		case err == io.EOF, errors.Is(err, syscall.ECONNRESET):
			return "closed"
		case err != nil:
			return "failed: " + err.Error()
		case typ == wire.NoticeResponse:
		case typ == wire.ParameterStatus:
			name, rest, _ := wire.CString(body)
			value, _, _ := wire.CString(rest)
			c.params[string(name)] = string(value)
		case typ == wire.BackendKeyData:
			c.pid, c.secret = binary.BigEndian.Uint32(body), body[4:]
		default:
			return describe(typ, body)
		}
	}
}

func describe(typ byte, body []byte) string {
	switch typ {
	case wire.DataRow:
		return "D:" + strings.Join(rowValues(body), ",")
	case wire.CommandComplete:
		return "C:" + strings.ReplaceAll(strings.TrimRight(string(body), "\x00"), " ", "_")
	case wire.ErrorResponse:
		return "E:" + wire.ParseError(body).Code
	case wire.ReadyForQuery:
		return "Z:" + string(body)
	}
	return string(rune(typ))
}

func rowValues(body []byte) (values []string) {
	for b := body[2:]; len(b) > 0; {
		n := int(int32(binary.BigEndian.Uint32(b)))
		b = b[4:]
		if n < 0 {
			values = append(values, "null")
			continue
		}
		values, b = append(values, string(b[:n])), b[n:]
	}
	return values
}

// until describes the frames up to the first one of the given type, or until the connection ends.
func (c *rawClient) until(typ byte) string {
	var all []string
	for {
		s := c.next()
		all = append(all, s)
		if s[0] == typ || s == "closed" || strings.HasPrefix(s, "failed") {
			return strings.Join(all, " ")
		}
	}
}

// replies describes the replies to n batches.
func (c *rawClient) replies(n int) string {
	var all []string
	for range n {
		all = append(all, c.until('Z'))
	}
	return strings.Join(all, " ")
}

func (c *rawClient) want(n int, want string) {
	c.t.Helper()
	if got := c.replies(n); got != want {
		c.t.Errorf("got  %s\nwant %s", got, want)
	}
}

// do sends a simple query and checks its reply.
func (c *rawClient) do(sql, want string) {
	c.t.Helper()
	c.send(wire.AppendQuery(nil, sql))
	c.want(1, want)
}

// mParse returns a Parse message. Test tables contain hundreds of calls to the message builders, and
// inlining them would add seconds to the compilation.
//
//go:noinline
func mParse(name, sql string) []byte {
	return wire.AppendFrame(nil, wire.Parse, name+"\x00"+sql+"\x00\x00\x00")
}

//go:noinline
func mBind(portal, name string, values ...string) []byte {
	b := append([]byte(nil), portal+"\x00"+name+"\x00\x00\x00"...)
	b = binary.BigEndian.AppendUint16(b, uint16(len(values)))
	for _, v := range values {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(v))), v...)
	}
	return wire.AppendFrame(nil, wire.Bind, append(b, 0, 0))
}

//go:noinline
func mExecute(portal string, rows uint32) []byte {
	return wire.AppendFrame(nil, wire.Execute, binary.BigEndian.AppendUint32([]byte(portal+"\x00"), rows))
}

//go:noinline
func mDescribe(kind byte, name string) []byte {
	return wire.AppendFrame(nil, wire.Describe, string(kind)+name+"\x00")
}

//go:noinline
func mClose(kind byte, name string) []byte {
	return wire.AppendFrame(nil, wire.Close, string(kind)+name+"\x00")
}

// mStatements returns a batch that executes each statement of sql with the extended protocol.
func mStatements(sql string) (b []byte) {
	for _, one := range sqlparse.SplitStatements(sql) {
		b = slices.Concat(b, mParse("", one), mBind("", ""), mExecute("", 0))
	}
	return append(b, mSync()...)
}

//go:noinline
func mSync() []byte  { return wire.AppendFrame(nil, wire.Sync, "") }
func mFlush() []byte { return wire.AppendFrame(nil, wire.Flush, "") }

//go:noinline
func mQuery(s string) []byte  { return wire.AppendQuery(nil, s) }
func mData(s string) []byte   { return wire.AppendFrame(nil, wire.CopyData, s) }
func mDone() []byte           { return wire.AppendFrame(nil, wire.CopyDone, "") }
func mFail(why string) []byte { return wire.AppendFrame(nil, wire.CopyFail, why+"\x00") }
func mTerminate() []byte      { return wire.AppendFrame(nil, wire.Terminate, "") }

// mUnnamed returns the Parse, Bind and Execute messages that run sql as the unnamed statement, without
// parameters.
func mUnnamed(sql string) []byte {
	return concat(mParse("", sql), mBind("", ""), mExecute("", 0))
}

//go:noinline
func concat(parts ...[]byte) (all []byte) {
	for _, p := range parts {
		all = append(all, p...)
	}
	return all
}

// login authenticates with SCRAM, which the nodes require.
func (c *rawClient) login(user, secret, database string, options ...string) {
	c.t.Helper()
	derive := func(salt []byte, n int) (wire.ClientKeys, error) { return wire.DeriveKeys(secret, salt, n) }
	c.loginWith(derive, user, database, options...)
}

func (c *rawClient) loginWith(derive func([]byte, int) (wire.ClientKeys, error), user, database string, options ...string) {
	c.t.Helper()
	c.send(wire.AppendStartup(nil, append([]string{"user", user, "database", database}, options...)...))
	var x *wire.ClientExchange
	for {
		typ, body, err := c.frame()
		if err != nil {
			c.t.Fatal(err)
		}
		if typ == wire.ReadyForQuery {
			return
		}
		if typ == wire.ParameterStatus {
			name, rest, _ := wire.CString(body)
			value, _, _ := wire.CString(rest)
			c.params[string(name)] = string(value)
		}
		if typ != wire.Authentication {
			continue
		}
		code, data, _ := wire.ParseAuth(body)
		switch code {
		case wire.AuthSASL:
			x = wire.NewClientExchange(derive)
			c.send(wire.AppendSASLInitial(nil, wire.ScramSHA256, x.First()))
		case wire.AuthSASLContinue:
			final, err := x.Final(data)
			if err != nil {
				c.t.Fatal(err)
			}
			c.send(wire.AppendFrame(nil, wire.Password, final))
		}
	}
}

// firstValue returns the first value of the reply to a query, or "none" if that is empty.
func (c *rawClient) firstValue(sql string) string {
	c.send(mQuery(sql))
	_, row, _ := strings.Cut(c.until('Z'), "D:")
	return cmp.Or(row[:max(0, strings.IndexAny(row, ", "))], "none")
}

// readError reads up to the next error and returns it.
func (c *rawClient) readError() *wire.Error {
	c.t.Helper()
	for {
		typ, body, err := c.frame()
		if err != nil {
			c.t.Fatal(err)
		}
		if typ == wire.ErrorResponse {
			return wire.ParseError(body)
		}
	}
}

// mRun returns the Bind and Execute messages for a prepared statement.
func mRun(name string) []byte { return concat(mBind("", name), mExecute("", 0)) }

// mCall returns a FunctionCall message for the function with the given OID, in text format.
func mCall(oid uint32, values ...string) []byte {
	b := binary.BigEndian.AppendUint32(nil, oid)
	b = append(b, 0, 0) // All arguments are in text format.
	b = binary.BigEndian.AppendUint16(b, uint16(len(values)))
	for _, v := range values {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(v))), v...)
	}
	return wire.AppendFrame(nil, wire.FunctionCall, append(b, 0, 0))
}

// longPadding makes a message too long to be buffered.
var longPadding = " /*" + strings.Repeat("x", 1100_000) + "*/"

// largeQuery returns a large statement with a small result.
func largeQuery() string { return "select length(" + largeLiteral() + ")" }
