package e2e

import (
	"errors"
	"io"
	"net"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// testCancelForwarding checks that a member forwards a cancel request to the member that has the
// session, and that a request with a wrong key has no effect.
func (f *fleetRig) testCancelForwarding() {
	f.Helper()
	conn, err := f.members[f.names[0]].connect(f.Context(), "bench", "")
	if err != nil {
		f.Fatal(err)
	}
	defer conn.Close(f.Context())
	c, other := conn.PgConn(), f.members[f.names[1]]
	ended := make(chan error, 1)
	go func() {
		_, err := conn.Exec(f.Context(), "SELECT pg_sleep(60)")
		ended <- err
	}()
	asked := 0
	f.await("the statement to be cancelled", func() bool {
		key := append([]byte(nil), c.SecretKey()...)
		asked++
		if asked < 3 {
			key[0]++ // Make the key invalid.
		}
		f.sendCancelRequest(net.JoinHostPort(other.host, other.port), c.PID(), key)
		return len(ended) > 0
	})
	if e, ok := errors.AsType[*pgconn.PgError](<-ended); !ok || e.Code != "57014" || asked < 3 {
		f.Errorf("the statement ended after %d requests with %v", asked, e)
	}
}

func (f *fleetRig) sendCancelRequest(address string, pid uint32, key []byte) {
	f.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		f.Fatal(err)
	}
	defer conn.Close()
	request, err := (&pgproto3.CancelRequest{ProcessID: pid, SecretKey: key}).Encode(nil)
	if err != nil {
		f.Fatal(err)
	}
	if _, err := conn.Write(request); err != nil {
		f.Fatal(err)
	}
	if answer, err := io.ReadAll(conn); len(answer) > 0 || err != nil {
		f.Errorf("a cancel request is answered with %q, %v", answer, err)
	}
}
