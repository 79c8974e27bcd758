package logging

import (
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

func TestJSONHasWords(t *testing.T) {
	var out strings.Builder
	log := New(config.Log{Format: config.LogJSON}, &out).Named("failover").With("was", cluster.Up)
	log.Error("node status", "node", cluster.NodeID(1), "status", cluster.Down, "reason", nil)
	const want = `"node":1,"reason":null,"status":3,"status_text":"down","was":2,"was_text":"up"}`
	if !strings.Contains(out.String(), want) {
		t.Errorf("got %s", out.String())
	}
}
