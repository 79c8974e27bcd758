package pool

import (
	"testing"

	"github.com/pgherd/pgherd/sql"
)

// Difference returns the SQL that changes the settings from s to want.
func (s Settings) Difference(want Settings) string { return StepsSQL(s.Steps(want)) }

func settingsOf(pairs ...string) (s Settings) {
	for i := 0; i < len(pairs); i += 2 {
		s = s.With(pairs[i], pairs[i+1])
	}
	return s
}

// TestSteps checks that settings are changed in an order that a server accepts.
func TestSteps(t *testing.T) {
	set := settingsOf
	for _, c := range []struct {
		from, to Settings
		want     string
	}{
		{set("role", "r", "work_mem", "1"), set("role", "r"), `RESET "work_mem";`},
		{set("statement_timeout", "1ms"), set(), `RESET "statement_timeout";RESET "statement_timeout";`},
		{set("statement_timeout", "30s"), set(), `RESET "statement_timeout";`},
		{set("role", "r"), set("role", "none", "a", "1"), `RESET SESSION AUTHORIZATION;RESET ROLE;SET "role" TO 'none';SET "a" TO '1';`},
		{set("a", "1", "statement_timeout", "1ms"), set("default_text_search_config", "x", "search_path", "s", "statement_timeout", "2ms"),
			sql.ReadCommitted + `RESET "statement_timeout";RESET "statement_timeout";RESET "a";SELECT pg_catalog.set_config('search_path','s',false);` +
				`SET "default_text_search_config" TO 'x';SET "statement_timeout" TO '2ms';`},
	} {
		if got := c.from.Difference(c.to); got != c.want {
			t.Errorf("%v to %v: got %s, want %s", c.from.List(), c.to.List(), got, c.want)
		}
	}
	// A client need not wait for the result of steps that cannot fail.
	for _, c := range []struct {
		on      Settings
		name    string
		certain bool
	}{
		{set(), "search_path", true}, {set(), "role", false}, {set(), "timezone", false}, {set(), "app.user", false},
		{set("app.user", "x"), "app.user", true}, {set("statement_timeout", "5s"), "search_path", true},
		{set("statement_timeout", "1ms"), "search_path", false}, {set("statement_timeout", "20"), "search_path", false},
		{set("statement_timeout", "0"), "search_path", true}, {set("statement_timeout", "0.5 min"), "search_path", true},
	} {
		if got := c.on.CannotFail(c.on.Steps(c.on.With(c.name, "new"))); got != c.certain {
			t.Errorf("%s on %v: CannotFail is %t", c.name, c.on.List(), got)
		}
	}
	for value, cannotFail := range map[string]bool{"on": true, "off": false} {
		if set().CannotFail(set().Steps(set("standard_conforming_strings", value))) != cannotFail {
			t.Errorf("standard_conforming_strings = %s: CannotFail is %t", value, !cannotFail)
		}
	}
	for name, cannotFail := range map[string]bool{"work_mem": true, "timezone": true, "role": true, "log_min_messages": false} {
		if on := set(name, "x"); on.CannotFail(on.Steps(set())) != cannotFail {
			t.Errorf("the reset of %s: CannotFail is %t", name, !cannotFail)
		}
	}
}

func TestShortestSQL(t *testing.T) {
	want := settingsOf("work_mem", "64")
	c := &Conn{Settings: settingsOf("work_mem", "64", "timezone", "GMT", "datestyle", "ISO", "bytea_output", "escape")}
	if got := c.ShortestSQL(c.Settings.Steps(want), want); got != `RESET ALL;SET "work_mem" TO '64';` {
		t.Errorf("got %s", got)
	}
	c.Settings = c.Settings.With(Role, "r")
	if got := c.ShortestSQL(c.Settings.Steps(want), want); got != c.Settings.Difference(want) {
		t.Errorf("with a role, which RESET ALL would keep: %s", got)
	}
}
