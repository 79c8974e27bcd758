package config

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

// withRequiredKeys adds the required sections that text does not have.
func withRequiredKeys(text string) string {
	for _, line := range []string{"nodes: [{host: db1}]", "monitor: {user: u}", "auth: {type: trust}"} {
		if key, _, _ := strings.Cut(line, ":"); !strings.Contains("\n"+text, "\n"+key) {
			text += "\n" + line
		}
	}
	return text
}

// equivalentForms pairs what people type with the plain form of the same configuration.
var equivalentForms = []struct{ typed, plain string }{
	{"pool.size: 30", "pool: {size: 30}"},
	{"pool.size: 30\npool:\n  min_size: 2\npool.reserve_size: 3", "pool: {size: 30, min_size: 2, reserve_size: 3}"},
	{"pool:\npool.size: 30", "pool: {size: 30}"},
	{"tls.server.sslmode: require", "tls: {server: {sslmode: require}}"},
	{"tls: {server.sslmode: require}", "tls: {server: {sslmode: require}}"},
	{"monitor.user: ann\nmonitor.password: a.b", "monitor: {user: ann, password: a.b}"},
	{"databases.shop.size: 3\ndatabases: {shop: {min_size: 1}, other.size: 4}", "databases: {shop: {size: 3, min_size: 1}, other: {size: 4}}"},
	{"users.john.doe.size: 3\nusers.j.r: {size: 4}", `users: {"john.doe": {size: 3}, "j.r": {size: 4}}`},
	{"clusters.eu.nodes: [a]\nclusters.eu.monitor: {user: v}", "clusters: {eu: {nodes: [{host: a}], monitor: {user: v}}}"},
	{"nodes: [{host: a, access: ssh, data_directory: /d, ssh.options: 'Ciphers=a,b'}]",
		"nodes: [{host: a, access: ssh, data_directory: /d, ssh: {options: ['Ciphers=a,b']}}]"},
	{"nodes.dns: db.example\nfailover.by: others", "nodes: {dns: db.example}\nfailover: {by: others}"},

	{"listen: 0.0.0.0:6432", `listen: ["0.0.0.0:6432"]`},
	{"listen: 127.0.0.1:1, /run:1", `listen: ["127.0.0.1:1", "/run:1"]`},
	{"console.admin_users: ann, joe,", "console: {admin_users: [ann, joe]}"},
	{"console: {admin_users: '${MONITOR_PASSWORD}'}", "console: {admin_users: [from the environment]}"},
	{"routing.write_function_list: nextval,f{1,2}", "routing: {write_function_list: [nextval, 'f{1,2}']}"},
	{"routing.primary_routing_query_pattern_list: select a, b", "routing: {primary_routing_query_pattern_list: ['select a, b']}"},

	{"nodes:\n- a\n- b:5433\n- '[::1]:5434'\n- ::2\n- /run/pg\n- {host: c, weight: 2}",
		"nodes: [{host: a}, {host: b, port: 5433}, {host: '::1', port: 5434}, {host: '::2'}, {host: /run/pg}, {host: c, weight: 2}]"},
	{"nodes: [10.0.0.1:5433, 10.0.0.2]", "nodes: [{host: 10.0.0.1, port: 5433}, {host: 10.0.0.2}]"},
	{"nodes: a, b:5433 c", "nodes: [{host: a}, {host: b, port: 5433}, {host: c}]"},
	{"nodes:\n  port: 5433\n  host: a", "nodes: [{host: a, port: 5433}]"},

	{"pool.query_timeout: 5min\nlog.min_duration_statement: 250 ms", "pool: {query_timeout: 5m}\nlog: {min_duration_statement: 250ms}"},
}

func TestEquivalentForms(t *testing.T) {
	for _, form := range equivalentForms {
		typed, plain := mustParse(t, withRequiredKeys(form.typed)), mustParse(t, withRequiredKeys(form.plain))
		if !reflect.DeepEqual(typed, plain) {
			t.Errorf("%s\ngot  %+v\nwant %+v", form.typed, typed, plain)
		}
	}
	if c := mustParse(t, withRequiredKeys("databases: {shop.size: {size: 3}}")); c.Databases["shop.size"].Size == nil {
		t.Errorf("a name with a dot was split: %+v", c.Databases)
	}
}

func TestMistakesInShortForms(t *testing.T) {
	for text, want := range map[string]string{
		"pool: {size: 1}\npool.size: 2":            ":2: pool.size: set twice, first on line 1",
		"pool.size: 1\npool: {}\npool: {}":         ":3: pool: set twice",
		"log: {}\npool.size: many":                 `:2: pool.size: expected a whole number`,
		"pool.sise: 1":                             `unknown key "pool.sise"; did you mean "pool.size"?`,
		"poool.size: 1":                            `unknown key "poool.size"; did you mean "pool.size"?`,
		"pool.size: 1\npool: &a {}":                "pool: set twice",
		"nodes: [a]\nnodes.0.weight: 2":            "write the key in the node's entry",
		"nodes: [a]\nnodes[0].weight: 2":           "write the key in the node's entry",
		"nodes:\n  host: a\n  host: b":             "nodes[0].host: set twice",
		"nodes:\n- a, b":                           "quote each value separately",
		"nodes: ['postgres://u:hidden@a/db']":      "nodes[0]: expected an address",
		"pool.size: 'postgres://u:1/hidden@a'":     "pool.size: ",
		"nodes: [{host: 'postgres://u:hidden@a'}]": "nodes[0]",
		"nodes: ['host=a password=hidden']":        "nodes[0]: expected an address",
		"monitor: {user: u, password: a,hidden.b}": "quote a password that contains commas",
	} {
		_, err := parse("test.yaml", []byte(withRequiredKeys(text)), testEnvironment())
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s\ngot  %v\nwant %s", text, err, want)
		}
	}
}

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{"0": 0, "100us": 100 * time.Microsecond, "5min": 5 * time.Minute, "5 min": 5 * time.Minute,
		"1h30m": 90 * time.Minute, "1h 30min": 90 * time.Minute, "1.5d": 36 * time.Hour, "2 seconds": 2 * time.Second} {
		if got, err := parseDuration(text); got != want || err != nil {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "5", "min", "5M", "5 months", "1h30", "1,5min", "1 000ms", "999999999d"} {
		if got, err := parseDuration(text); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}
