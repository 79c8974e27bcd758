package page

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
)

// recordedMember answers every request with the same parts.
type recordedMember []string

func (recordedMember) ServePage(*Handler) string { return "a" }

func (m recordedMember) RelayPage(_ context.Context, _ string, _ Request, part func(string)) error {
	for _, p := range m {
		part(p)
	}
	return nil
}

// TestRelayedResponseFormat checks that a response of pgherd 0.5.0 is understood, and is still written that way.
func TestRelayedResponseFormat(t *testing.T) {
	t.Parallel()
	sample, err := os.ReadFile("testdata/relayed.txt")
	if err != nil {
		t.Fatal(err)
	}
	parts := strings.SplitN(string(sample), "\n", 2)
	h, got := &Handler{fleet: recordedMember(parts), relays: make(chan struct{}, 1)}, httptest.NewRecorder()
	h.relay(t.Context(), got, "b", Request{})
	if got.Code != http.StatusUnauthorized || got.Header().Get("Content-Type") != "application/json" {
		t.Errorf("status %d, header %v", got.Code, got.Header())
	}
	var sent []string
	w := &relayedResponse{head: responseHead{got.Code, got.Header()}, part: func(p string) { sent = append(sent, p) }}
	_, _ = got.Body.WriteTo(w)
	if w.Flush(); !slices.Equal(sent, parts) {
		t.Errorf("sent %q, want %q", sent, parts)
	}
}
