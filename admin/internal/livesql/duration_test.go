package livesql

import (
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]time.Duration{"10min": 10 * time.Minute, "10m": 10 * time.Minute, "500ms": 500 * time.Millisecond, "1h30min": 90 * time.Minute,
		"2 days": 48 * time.Hour, "1d": 24 * time.Hour, "1.5s": 1500 * time.Millisecond, "0:05": 5 * time.Minute,
		"": 0, "10": 0, "0s": 0, "-1h": 0, "1h ago": 0, "soon": 0, "11 years": 0, "NaN s": 0, "99999999999999999999999 s": 0} {
		if got, ok := ParseDuration(text); got != want || ok != (want > 0) {
			t.Errorf("%q: got %v, %v", text, got, ok)
		}
	}
}

func FuzzParseDuration(f *testing.F) {
	f.Add("1h30min")
	f.Fuzz(func(t *testing.T, text string) {
		if d, ok := ParseDuration(text); ok != (d > 0) || d > maxDuration {
			t.Errorf("%q: got %v, %v", text, d, ok)
		}
	})
}
