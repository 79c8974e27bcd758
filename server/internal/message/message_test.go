package message

import (
	"maps"
	"testing"

	"github.com/pgherd/pgherd/internal/wire"
)

// TestBindValues checks that NULL differs from an empty value, and that a truncated message yields only
// its complete values.
func TestBindValues(t *testing.T) {
	t.Parallel()
	b := []byte("\x00\x01\x00\x00" + "\x00\x03" + "\xff\xff\xff\xff" + "\x00\x00\x00\x00" + "\x00\x00\x00\x02ab")
	if got := maps.Collect(BindValues(b)); len(got) != 3 || got[1] != nil || got[2] == nil || string(got[3]) != "ab" {
		t.Errorf("got %v", got)
	}
	for n := range len(b) {
		if _, ok := BindParameter(b[:n], 3); ok {
			t.Errorf("the first %d bytes have a third value", n)
		}
	}
}

func TestTarget(t *testing.T) {
	t.Parallel()
	if kind, name, ok := ParseTarget(AppendForStatement(nil, wire.Close, "a")[wire.HeaderLen:]); kind != 'S' || string(name) != "a" || !ok {
		t.Errorf("got %c, %q, %v", kind, name, ok)
	}
}
