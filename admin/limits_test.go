package admin

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgproto3/v2"
)

// TestUnreadResults checks that a result that a client leaves unread, in its socket or in a portal,
// counts toward the memory limit until the session is terminated for it. Unprivileged users cannot use
// up the memory of privileged users.
func TestUnreadResults(t *testing.T) {
	const large = "SELECT repeat('x', 500000) || g::text FROM generate_series(1, 40) g" // 20 MB
	inPortal := []pgproto3.FrontendMessage{&pgproto3.Query{String: "BEGIN"}, &pgproto3.Parse{Query: large}, &pgproto3.Bind{DestinationPortal: "p"},
		&pgproto3.Execute{Portal: "p", MaxRows: 1}, &pgproto3.Sync{}}
	for name, messages := range map[string][]pgproto3.FrontendMessage{"socket": {&pgproto3.Query{String: large}}, "portal": inPortal} {
		synctest.Test(t, func(t *testing.T) {
			c := testConsole(&fakeEngines{})
			runAs := func(user string) (code string) {
				_ = c.RunSQL(t.Context(), Caller{User: user}, false, large, func(m pgproto3.BackendMessage) error {
					if e, failed := m.(*pgproto3.ErrorResponse); failed {
						code = e.Code
					}
					return nil
				})
				return code
			}
			client, server := net.Pipe()
			defer client.Close()
			go func() {
				defer server.Close()
				_ = c.Serve(t.Context(), Session{Conn: server, User: "reader"})
			}()
			if name == "portal" {
				go func() { _, _ = io.Copy(io.Discard, client) }()
			}
			for _, m := range messages {
				if err := pgproto3.NewFrontend(nil, client).Send(m); err != nil {
					t.Fatal(err)
				}
			}
			synctest.Wait()
			if guest, stats := runAs("other"), runAs("stats"); guest != "53200" || stats != "" {
				t.Errorf("with an unread result in a %s, a guest gets %q and a stats user gets %q", name, guest, stats)
			}
			time.Sleep(max(writeTimeout, portalTimeout) + time.Second)
			if guest := runAs("other"); guest != "" || c.sessions.Load() != 0 {
				t.Errorf("after the timeout of the %s, a guest gets %q and %d sessions remain", name, guest, c.sessions.Load())
			}
		})
	}
}
