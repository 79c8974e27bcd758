package charset

import (
	"slices"
	"testing"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/sqlparse"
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

// TestDecodedValueIsInexact checks that a value in UTF-8 is never taken for the server's, whose encoding may be another.
func TestDecodedValueIsInexact(t *testing.T) {
	const sql = "set app.note = '\xe9'; set app.tenant = 7; reset client_encoding; select 1"
	latin1, parser := New(reported("LATIN1")), sqlparse.New(8)
	text, _ := latin1.Decode([]byte(sql))
	d := latin1.Details(parser, parser.Parse(text), []byte(sql))
	if !slices.Equal(d.Inexact, []string{"app.note"}) || len(d.InnerResets) != 1 || sql[d.InnerResets[0].End:] != " select 1" {
		t.Errorf("got %+v", d)
	}
}
