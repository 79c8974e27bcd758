package relay

import (
	"io"
	"net"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
)

func TestFrameReader(t *testing.T) {
	t.Parallel()
	stream := wire.AppendFrame(wire.AppendQuery(nil, "select 1"), wire.Sync, "")
	stream = wire.AppendFrame(wire.AppendFrame(stream, wire.CopyData, strings.Repeat("x", 100)), wire.Flush, "")
	for size := 1; size <= len(stream); size++ {
		var f frameReader
		var types []byte
		for b := stream; len(b) > 0; b = b[min(size, len(b)):] {
			f.read(b[:min(size, len(b))], func(typ byte) { types = append(types, typ) })
		}
		if string(types) != "QSdH" || !f.atBoundary() {
			t.Fatalf("in pieces of %d: %q, between %v", size, types, f.atBoundary())
		}
	}
}

// TestGuardHoldsReplies checks that a reply does not reach the client if the relay ends while the guard
// holds it, as when a fleet member's lease is not renewed.
func TestGuardHoldsReplies(t *testing.T) {
	t.Parallel()
	client, clientSide := net.Pipe()
	node, nodeSide := net.Pipe()
	defer client.Close()
	defer node.Close()
	var all Set
	defer all.Close()
	all.Start(1, clientSide, &pool.Direct{Conn: nodeSide}, func() bool { all.DisconnectSession(1); return true }, func() {}, hclog.NewNullLogger(), func() {})
	if _, err := node.Write(wire.AppendFrame(nil, wire.CommandComplete, "COMMIT")); err != nil {
		t.Fatal(err)
	}
	if got, _ := io.ReadAll(client); strings.Contains(string(got), "COMMIT") {
		t.Errorf("the client received %q", got)
	}
}
