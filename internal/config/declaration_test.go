package config

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// TestCommandsAreDeclared guards against a new shell command whose value a monitoring account could read.
func TestCommandsAreDeclared(t *testing.T) {
	reference := readText(t, docsPath)
	looksLikeCommand := regexp.MustCompile(`(_command|\.on_(leader|follower))$`)
	for _, d := range Declarations() {
		isScriptName := strings.HasSuffix(d.Key, "_stage_command")
		if looksLikeCommand.MatchString(d.Key) && !isScriptName && !d.Command {
			t.Errorf(`%s lacks the tag is:"command"`, d.Key)
		}
		row := regexp.MustCompile("(?m)^\\|[^|]*`" + regexp.QuoteMeta(d.Key) + "`[^|]*\\| ([^|]+) \\|").FindStringSubmatch(reference)
		if row != nil && !strings.HasPrefix(row[1], "as in") && (row[1] == "shell command") != d.Command {
			t.Errorf("%s: the reference gives the type as %q, but Command is %v", d.Key, row[1], d.Command)
		}
	}
}

// TestTagsAreValid catches a misspelled word, which would be ignored, and a name that two keys claim.
func TestTagsAreValid(t *testing.T) {
	words := regexp.MustCompile(`^((restart|reload|private|command|placeholders|expanded|remote)(,|$))*$`)
	for key, d := range declarations().byKey {
		if !words.MatchString(d.tag.Get("is")) {
			t.Errorf("%s has the tag %s", key, d.tag)
		}
	}
	keyOf := map[string]string{}
	for _, program := range []Program{PgBouncer, Pgpool} {
		for _, p := range Parameters(program) {
			if other, taken := keyOf[p.Name]; taken && other != p.Key {
				t.Errorf("%s is declared for %s, but also for %s", p.Name, p.Key, other)
			}
			keyOf[p.Name] = p.Key
		}
	}
}

func TestDeclarationsOfNestedKeys(t *testing.T) {
	c := Defaults()
	c.Nodes = []Node{{Host: "a", SSH: SSH{Options: []string{"ProxyCommand=x"}}}}
	c.Databases = map[string]Database{"a.b": {PasswordCommand: "x", DBName: "password_command"}}
	c.Clusters = map[string]Cluster{"other": {Monitor: Monitor{PasswordCommand: "x"}}}
	c.Fleet.Members = map[string]string{"on_leader": "a:1"}
	got := map[string]string{}
	for _, s := range c.Settings() {
		got[s.Key] = fmt.Sprint(s.Redacted(), " ", s.Declared.Restart)
	}
	for key, want := range map[string]string{
		"nodes.0.host": "a true", "nodes.0.weight": "0 false", "nodes.0.ssh.options": "*** true", "wal.users": "[] false",
		"databases.a.b.password_command": "*** false", "databases.a.b.dbname": "password_command false",
		"clusters.other.monitor.password_command": "*** true", "clusters.other.health_check.max_retries": "0 false",
		"fleet.members.on_leader": "a:1 false", "failover.fence_command": " false",
	} {
		if got[key] != want {
			t.Errorf("%s: got %q, want %q", key, got[key], want)
		}
	}
}

func TestTranslate(t *testing.T) {
	for input, want := range map[string]string{
		"tcp_user_timeout=5000": "tcp.user_timeout=5s", "tcp_user_timeout=2min": "tcp.user_timeout=2m0s", "tcp_keepidle=5": "tcp.keepidle=5s",
		"server_check_delay=0.5": "pool.server_check_delay=500ms", "log_connections=1": "log.connections=true",
		"server_lifetime=0": "pool.server_lifetime=1ms", "child_life_time=0": "pool.server_lifetime=0s",
		"client_login_timeout=0": "pool.client_login_timeout=10m0s", "connect_timeout=2500": "pool.server_connect_timeout=2.5s",
		"default_pool_size=0": "pool.size=77", "reserve_pool_timeout=0": "pool.reserve_size=0", "verbose=2": "log.level=debug",
		"admin_users=a, b": "console.admin_users=[a b]", "delay_threshold=10000000": "routing.delay_threshold=10000000B",
		"delay_threshold_by_time=300": "routing.delay_threshold_by_time=300ms", "log_min_messages=WARNING": "log.level=info",
		"reset_query_list=ABORT; DISCARD ALL": "pool.server_reset_query=DISCARD ALL",
		"black_query_pattern_list=a,b;c":      "routing.primary_routing_query_pattern_list=[a,b c]",
		"log_connections=maybe":               `"maybe" is not a valid value of log_connections`,
		"query_timeout=1.2.3":                 `"1.2.3" is not a valid value of query_timeout`,
		"enable_pool_hba=on":                  "enable_pool_hba has no exact equivalent; its counterpart is auth.type",
	} {
		name, value, _ := strings.Cut(input, "=")
		p, _ := FindParameter(name, PgBouncer, Pgpool)
		translation, err := p.Translate(value, 77)
		got := fmt.Sprintf("%s=%v", translation.Key, translation.Value)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", input, got, want)
		}
	}
}

// TestShownValuesTranslateBack checks that SET accepts what SHOW prints, and that the value stays the same.
func TestShownValuesTranslateBack(t *testing.T) {
	c := Defaults()
	c.TCP.UserTimeout, c.Routing.DelayThresholdByTime, c.Routing.DelayThreshold = 1500e6, 2e9, 1<<20
	for _, program := range []Program{PgBouncer, Pgpool} {
		for _, p := range Parameters(program) {
			if p.Inexact || p.IsSecret() || p.Name == "num_init_children" {
				continue
			}
			shown := p.Format(c.Value(p.Key))
			if got, err := p.Translate(shown, 0); err != nil || fmt.Sprint(got.Value) != fmt.Sprint(c.Value(p.Key)) {
				t.Errorf("%s = %s became %v instead of %v: %v", p.Name, shown, got.Value, c.Value(p.Key), err)
			}
		}
	}
}

func FuzzTranslate(f *testing.F) {
	f.Add("1h30m")
	f.Add("ABORT; a\\;b")
	f.Fuzz(func(t *testing.T, value string) {
		for _, program := range []Program{PgBouncer, Pgpool} {
			for _, p := range Parameters(program) {
				if got, err := p.Translate(value, 1); err == nil && got.Value == nil {
					t.Errorf("%s = %q has no value", p.Name, value)
				}
			}
		}
	})
}
