package rules

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// fakeSessions records the rules that it is given.
type fakeSessions struct {
	Sessions
	rules []report.Rule
}

func (s *fakeSessions) SetRules(rules []report.Rule)                   { s.rules = rules }
func (s *fakeSessions) PassRules(context.Context, []report.Rule) error { return nil }

// change makes a change and returns its notices.
func change(t *testing.T, k *Store, c report.RuleChange) (notices string) {
	t.Helper()
	if err := k.ChangeRule(t.Context(), c, func(text string) { notices += text }); err != nil {
		t.Fatal(err)
	}
	return notices
}

// TestStoredFormat checks that the sample file is read, and is written back unchanged.
func TestStoredFormat(t *testing.T) {
	t.Parallel()
	dir, sessions := t.TempDir(), &fakeSessions{}
	if err := os.CopyFS(dir, os.DirFS("testdata")); err != nil {
		t.Fatal(err)
	}
	k, err := Open(dir, sessions)
	if err != nil || len(sessions.rules) != 2 || sessions.rules[0].Limit != 2 || !sessions.rules[1].Blocks() {
		t.Fatalf("loaded %+v, %v", sessions.rules, err)
	}
	sample, _ := os.ReadFile("testdata/pgherd.rules")
	for _, remove := range []bool{false, true} {
		notices := change(t, k, report.RuleChange{Rule: report.Rule{ID: "another"}, Remove: remove})
		if saved, _ := os.ReadFile(k.path); notices != "" || (string(saved) == string(sample)) != remove {
			t.Errorf("saved %s with the notices %q", saved, notices)
		}
	}
}

func TestRuleThatCannotBeSavedIsEnforced(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{"", filepath.Join(t.TempDir(), "missing")} {
		sessions := &fakeSessions{}
		k, err := Open(dir, sessions)
		if err != nil {
			t.Fatal(err)
		}
		if notices := change(t, k, report.RuleChange{Rule: report.Rule{ID: "a"}}); len(sessions.rules) != 1 || !strings.Contains(notices, "will not survive a restart") {
			t.Errorf("in %q, the rules are %+v and the notices %q", dir, sessions.rules, notices)
		}
	}
}

func TestDamagedFileIsReported(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "pgherd.rules"), []byte(`{"Rules": [`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(dir, &fakeSessions{}); err == nil || !strings.Contains(err.Error(), "pgherd.rules") {
		t.Errorf("got %v", err)
	}
}

func TestEmptyFileHasNoRules(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "\n"} {
		dir, sessions := t.TempDir(), &fakeSessions{}
		if err := os.WriteFile(filepath.Join(dir, "pgherd.rules"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(dir, sessions); err != nil || len(sessions.rules) > 0 {
			t.Errorf("%q: %v, with the rules %v", text, err, sessions.rules)
		}
	}
}

func TestApply(t *testing.T) {
	t.Parallel()
	now := time.Now()
	var full []report.Rule
	for i := range maxRules {
		full = append(full, report.Rule{ID: fmt.Sprint(i), Expires: now.Add(time.Duration(i+1) * time.Hour)})
	}
	for _, c := range []struct {
		change report.RuleChange
		after  time.Duration
		want   string // want is the number of rules, or an SQLSTATE.
	}{
		{report.RuleChange{Rule: report.Rule{ID: "new"}}, 0, "54000"},
		{report.RuleChange{Rule: report.Rule{ID: "new"}}, 2 * time.Hour, "99"},
		{report.RuleChange{Rule: report.Rule{ID: "7", Limit: 3}}, 0, "100"},
		{report.RuleChange{Rule: report.Rule{ID: "0"}, Remove: true}, 0, "99"},
		{report.RuleChange{Rule: report.Rule{ID: "0"}, Remove: true}, time.Hour, "42704"},
	} {
		rules, err := Apply(full, c.change, now.Add(c.after))
		got := fmt.Sprint(len(rules))
		if e, ok := err.(*wire.Error); ok {
			got = e.SQLState()
		}
		if got != c.want || full[7].Limit != 0 || full[0].ID != "0" {
			t.Errorf("%+v after %v: got %s, want %s", c.change, c.after, got, c.want)
		}
	}
}

// TestRulesWithEarlierIDs checks that the rules that an earlier release has saved still apply to their
// statements, although most of these now have another ID.
func TestRulesWithEarlierIDs(t *testing.T) {
	t.Parallel()
	statements := []string{
		"SELECT count(*) FROM places WHERE lat > 40.7 AND lon > -74.0",
		"SELECT ARRAY[1, 2, 3]",
		"SELECT lat FROM places WHERE lon IN (1) AND (lat > 0) = true",
		"DO $$BEGIN PERFORM pg_sleep(0); END$$",
		"SELECT lat FROM places WHERE lon > -1", // The rule was made for a positive constant.
	}
	saved, err := Load("testdata/earlier_ids")
	if err != nil || len(saved) != len(statements) {
		t.Fatalf("loaded %+v, %v", saved, err)
	}
	for i, sql := range statements {
		if ids := sqlparse.New(1).Parse([]byte(sql)).RuleIDs(); !slices.Contains(ids, saved[i].ID) {
			t.Errorf("the rule for %q does not apply to %q", saved[i].Text, sql)
		}
	}
}
