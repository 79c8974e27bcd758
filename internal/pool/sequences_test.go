package pool

import (
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
)

func TestSequenceUseIsKnownOnAllNodes(t *testing.T) {
	t.Parallel()
	pools := New(Config{Nodes: make([]cluster.Node, 3), Size: 1, Loops: 1}, nil, nil, hclog.NewNullLogger())
	defer pools.Close()
	pools.Pool(Key{1, "shop", "app"})
	pools.Pool(Key{0, "shop", "app"}).KeepSequences()
	for k, want := range map[Key]bool{
		{1, "shop", "app"}:   true,
		{2, "shop", "app"}:   true,
		{0, "shop", "other"}: false,
		{0, "other", "app"}:  false,
	} {
		if got := pools.Pool(k).KeepsSequences(); got != want {
			t.Errorf("%v: %t, want %t", k, got, want)
		}
	}
}
