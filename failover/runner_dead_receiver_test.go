package failover

import (
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// relayWithoutEnd forwards connections to an address, but does not tell the clients that the server has closed them.
func relayWithoutEnd(t *testing.T, to string) (port int) {
	return pgtest.Relay{Dial: pgtest.DialTCP(to), ToClient: func(client, server net.Conn) {
		_, _ = io.Copy(client, server)
		<-t.Context().Done()
	}}.Start(t)
}

// TestDeadReceiverIsEnded checks that only a WAL receiver that has outlived the primary's run is terminated.
func TestDeadReceiverIsEnded(t *testing.T) {
	t.Parallel()
	pg := pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Managed()), pgtest.WithSetting("wal_receiver_timeout", "0"))
	r := newRigOn(t, pg, func(c *decide.Config) { c.Auto = false })
	primary, standby := pg.Node(0), pg.Conn(1)
	primary.Host, primary.Port = "127.0.0.1", relayWithoutEnd(t, primary.Address())
	conninfo, err := currentConninfo(t.Context(), standby)
	if err != nil {
		t.Fatal(err)
	}
	pg.Exec(1, fmt.Sprintf("ALTER SYSTEM SET primary_conninfo = $$%s host=127.0.0.1 port=%d$$", conninfo, primary.Port))
	pg.Reload(1)
	receiver := func() int {
		if now, err := queryReceiver(t.Context(), standby); err == nil && now.Status == "streaming" && now.Port == primary.Port {
			return now.PID
		}
		return 0
	}
	end := func() {
		if err := r.engine.runner.endDeadReceiver(t.Context(), standby, 1, primary); err != nil {
			t.Fatal(err)
		}
	}
	pgtest.Await(t, time.Minute, "the stream", func() bool { return receiver() != 0 })
	first := receiver()
	end()
	pg.Kill(0)
	pg.Start(0)
	if now := receiver(); now != first {
		t.Fatalf("the receiver was %d, and is %d", first, now)
	}
	end()
	pgtest.Await(t, time.Minute, "a new stream", func() bool { return receiver() != 0 && receiver() != first })
}
