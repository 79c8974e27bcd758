package password

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// await waits for a condition. pgtest.Await belongs to a higher level.
func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for " + what)
		}
	}
}

func command(t *testing.T, text string, ttl, timeout time.Duration) Source {
	c := new(Cache)
	t.Cleanup(c.Close)
	return c.Command(Command{Text: text, TTL: ttl, Timeout: timeout})
}

func replace(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.WriteFile(path+".new", []byte(text), 0o600), os.Rename(path+".new", path)); err != nil {
		t.Fatal(err)
	}
}

func TestCommandResults(t *testing.T) {
	t.Parallel()
	const user = `a'; echo "$(echo b)`
	for _, c := range []struct{ text, want, failure, detail string }{
		{`printf '%s\n' "$PGUSER@$PGHOST:$PGPORT"`, user + "@db1:5433", "", ""},
		{`printf ' x \r\n'; echo note >&2`, " x ", "", ""},
		{`true`, "", "printed nothing", ""},
		{`echo a; echo b`, "", "several lines", ""},
		{`printf 'a\0b'`, "", "zero byte", ""},
		{`yes`, "", "more than 65535 bytes", ""},
		{`echo hunter2; echo "no hunter2" >&2; exit 3`, "", "exit status 3", "no ***"},
		{`echo bad postgres://u:1/sesame@db >&2; exit 3`, "", "exit status 3", "bad ***"},
	} {
		got, err := command(t, c.text, time.Hour, time.Hour).Await(t.Context(), "db1", 5433, user)
		failure, _ := errors.AsType[*Error](err)
		if got != c.want || (err == nil) != (c.failure == "") || err != nil && (!strings.Contains(err.Error(), c.failure) || failure.Detail != c.detail) {
			t.Errorf("%s: got %q, %#v", c.text, got, failure)
		}
	}
}

// TestSlowCommand checks that Current does not wait for a command, and that the timeout and Close end it.
func TestSlowCommand(t *testing.T) {
	t.Parallel()
	hung := command(t, "sleep 1000; echo late", time.Hour, time.Hour)
	if got, err := hung.Current("db1", 1, "u"); got != "" || err == nil {
		t.Errorf("got %q, %v", got, err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if got, err := hung.Await(ended, "db1", 1, "u"); got != "" || err == nil {
		t.Errorf("got %q, %v", got, err)
	}
	_, err := command(t, "sleep 1000; echo late", time.Hour, time.Millisecond).Await(t.Context(), "db1", 1, "u")
	if err == nil || !strings.Contains(err.Error(), "did not finish within 1ms") {
		t.Error(err)
	}
}

func TestRenewalAfterRefusal(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "token")
	s := command(t, "cat '"+path+"'", time.Hour, time.Hour)
	want := func(host, password string) {
		t.Helper()
		if got, err := s.Await(t.Context(), host, 1, "u"); got != password || err != nil {
			t.Errorf("%s: got %q, %v, want %q", host, got, err, password)
		}
	}
	replace(t, path, "one")
	want("db1", "one")
	replace(t, path, "two")
	want("db1", "one")
	want("db2", "two")
	s.Refused("db1", 1, "u")
	want("db1", "two")
}

// TestScheduledRenewal checks that a password is renewed without a refusal, and kept while that fails.
func TestScheduledRenewal(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "token")
	s := command(t, "cat '"+path+"'", 50*time.Millisecond, time.Hour)
	for _, step := range []struct{ file, want string }{{"one", "one"}, {"", "one"}, {"two", "two"}} {
		replace(t, path, step.file)
		await(t, "the result for "+step.file, func() bool {
			got, err := s.Current("db1", 1, "u")
			return got == step.want && (err != nil) == (step.file == "")
		})
	}
}

func TestRetriesBackOff(t *testing.T) {
	t.Parallel()
	r, now := &result{}, time.Now()
	for _, want := range []time.Duration{1, 2, 4, 8, 16, 16} {
		r.backOff(now)
		if r.pause != want*time.Second {
			t.Errorf("got %s, want %d s", r.pause, want)
		}
		now = r.resumeAt
	}
	r.backOff(now.Add(time.Minute))
	if r.pause != firstRetry {
		t.Errorf("got %s after a quiet period", r.pause)
	}
}

func TestFileKeepsLastPassword(t *testing.T) {
	t.Parallel()
	contents := ""
	s := new(Cache).File("p", func(string) (string, error) {
		if contents == "" {
			return "", errors.New("the file is empty")
		}
		return contents, nil
	})
	for _, step := range []struct{ file, want string }{{"one", "one"}, {"", "one"}, {"two", "two"}} {
		contents = step.file
		if got, err := s.Current("", 0, ""); got != step.want || (err != nil) != (step.file == "") {
			t.Errorf("%q: got %q, %v", step.file, got, err)
		}
	}
}

func FuzzParseOutput(f *testing.F) {
	for _, text := range []string{"", "token\n", "a\r\nb", "a\x00"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := parseOutput(text)
		if (err == nil) == (got == "") || !strings.HasPrefix(text, got) || strings.ContainsAny(got, "\r\n\x00") {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	})
}
