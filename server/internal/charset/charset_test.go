package charset

import (
	"testing"

	"github.com/pgherd/pgherd/internal/pool"
)

func reported(encoding string) pool.Settings {
	return pool.Settings{}.With("client_encoding", encoding)
}

func TestConversions(t *testing.T) {
	t.Parallel()
	if got, ok := New(reported("LATIN1")).Decode([]byte("f\xfcr")); string(got) != "für" || !ok {
		t.Errorf("decoded %q, %v", got, ok)
	}
	if _, ok := New(reported("MULE_INTERNAL")).Decode([]byte("f\xfcr")); ok {
		t.Error("an unknown encoding was decoded")
	}
	if got, ok := Reencode("für\x00\xff", reported("UTF8"), reported("LATIN1")); got != "f\xfcr\x00\xff" || !ok {
		t.Errorf("encoded %q, %v", got, ok)
	}
	if _, ok := Reencode("€", reported("UTF8"), reported("LATIN1")); ok {
		t.Error("LATIN1 has no euro sign")
	}
}
