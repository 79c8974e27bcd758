package config

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	examplePath = "../../pgherd.example.yaml"
	docsPath    = "../../docs/configuration.md"
)

func readText(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// allKeys returns the keys that the reference and the example list one by one. The keys within clusters
// repeat top-level keys.
func allKeys() []string {
	return append(slices.DeleteFunc(leafKeys(), func(key string) bool {
		return strings.HasPrefix(key, "clusters.")
	}), "clusters")
}

// TestExampleShowsDefaults checks that the example file loads unchanged and shows the default values.
func TestExampleShowsDefaults(t *testing.T) {
	got, err := Load(examplePath)
	if err != nil {
		t.Fatal(err)
	}
	var want Config
	want.setDefaults()
	want.Monitor.User = "pgherd"
	want.Nodes, want.Auth.UsersFile = got.Nodes, got.Auth.UsersFile
	want.Databases, want.Users = got.Databases, got.Users
	if !reflect.DeepEqual(*got, want) {
		t.Errorf("got  %+v\nwant %+v", *got, want)
	}
	if first := got.Nodes[0]; !reflect.DeepEqual(first, Node{"10.0.0.10", 5432, first.DataDirectory, []string{}, AccessNone, defaultSSH(), 1, "node0", SSLPrefer, AllowToFailover, 1, ""}) {
		t.Errorf("node 0 does not show the defaults: %+v", first)
	}
}

// TestExampleUncommented checks that each key that the example comments out works when it is
// uncommented.
func TestExampleUncommented(t *testing.T) {
	text := readText(t, examplePath)
	env := testEnvironment()
	env.lookupEnv = func(name string) (string, bool) { return name, true }
	commented := regexp.MustCompile(`(?m)^  # (password\w*:)`)
	all := commented.FindAllStringSubmatchIndex(text, -1)
	if len(all) != 3 {
		t.Fatalf("%d keys are commented out, want 3", len(all))
	}
	for _, at := range all {
		one := text[:at[0]] + "  " + text[at[2]:]
		c, err := parse(examplePath, []byte(one), env)
		if err != nil {
			t.Fatal(err)
		}
		if c.Monitor.Password.IsZero() && c.Monitor.PasswordFile == "" && c.Monitor.PasswordCommand == "" {
			t.Errorf("%s gives no password", text[at[2]:at[3]])
		}
	}
}

func TestExampleHasEveryKey(t *testing.T) {
	r := &report{file: examplePath, lines: make(map[string]int)}
	text := regexp.MustCompile(`(?m)^( +)# (password\w*:|see_outside_writes:)`).ReplaceAllString(readText(t, examplePath), "$1$2")
	root, ok := r.parseYAML([]byte(text))
	if !ok {
		t.Fatal(r.err())
	}
	decoder{report: r}.decodeValue(root, reflect.ValueOf(new(Config)).Elem(), "")
	for _, key := range allKeys() {
		if !r.hasKey(strings.NewReplacer("[]", "[0]", "databases.NAME", "databases.reports", "users.NAME", "users.batch").Replace(key)) {
			t.Errorf("%s is missing", key)
		}
	}
}

// TestReferenceIsComplete checks that the reference has a row with the correct default for every key,
// and no row for a key that does not exist.
func TestReferenceIsComplete(t *testing.T) {
	row := regexp.MustCompile(`(?m)^\| ([^|]+) \|[^|]+\| ([^|]+) \|`)
	documented := make(map[string]string)
	for _, m := range row.FindAllStringSubmatch(readText(t, docsPath), -1) {
		for _, key := range regexp.MustCompile("`([a-z_]+(?:[.[][^`]+)?)`").FindAllStringSubmatch(m[1], -1) {
			documented[key[1]] = m[2]
		}
	}
	for _, key := range allKeys() {
		if got, want := documented[key], documentedDefault(t, key); got != want {
			t.Errorf("%s: the reference gives the default as %q, want %q", key, got, want)
		}
		delete(documented, key)
	}
	for key := range documented {
		t.Errorf("%s: no such key", key)
	}
}

func documentedDefault(t *testing.T, key string) string {
	switch key {
	case "nodes[].host", "monitor.user", "auth.users_file":
		return "*required*"
	case "nodes[].application_name":
		return "`node` and the number"
	case "nodes[].ssh.host":
		return "that of the node"
	case "nodes[].sslmode":
		return "that of `tls.server`"
	}
	text := defaultText(defaultValue(t, key))
	if text == "" {
		return "none"
	}
	return "`" + text + "`"
}

// defaultValue returns the default value of a key.
func defaultValue(t *testing.T, key string) reflect.Value {
	t.Helper()
	var c Config
	c.setDefaults()
	v := reflect.ValueOf(&c).Elem()
	if rest, ok := strings.CutPrefix(key, "nodes[]."); ok {
		var n Node
		n.setDefaults()
		v, key = reflect.ValueOf(&n).Elem(), rest
	}
	if rest, ok := strings.CutPrefix(key, "databases.NAME."); ok {
		v, key = reflect.ValueOf(&Database{}).Elem(), rest
	}
	if rest, ok := strings.CutPrefix(key, "users.NAME."); ok {
		v, key = reflect.ValueOf(&User{}).Elem(), rest
	}
	for name := range strings.SplitSeq(key, ".") {
		s := section{fields: fieldsOf(v)}
		v = s.field(name).value
	}
	return v
}

func defaultText(v reflect.Value) string {
	if v.Kind() == reflect.Pointer {
		return "" // The value is inherited from the general section.
	}
	switch value := v.Interface().(type) {
	case Secret:
		return value.Reveal()
	case []string:
		if len(value) == 0 {
			return "[]"
		}
		return `["` + strings.Join(value, `", "`) + `"]`
	case map[string]string, map[string]Cluster:
		return ""
	case time.Duration:
		if value >= time.Second {
			return fmt.Sprintf("%ds", value/time.Second)
		}
		return value.String()
	default:
		return fmt.Sprint(value)
	}
}

// TestReferenceMarksReloadableKeys checks the reference's column that says whether a reload applies a key.
func TestReferenceMarksReloadableKeys(t *testing.T) {
	row := regexp.MustCompile(`(?m)^\| ([^|]+) \|[^|]+\|[^|]+\| (yes|no) \|`)
	documented := make(map[string]string)
	for _, m := range row.FindAllStringSubmatch(readText(t, docsPath), -1) {
		for key := range strings.SplitSeq(m[1], ", ") {
			documented[strings.Trim(key, "`")] = m[2]
		}
	}
	for _, key := range allKeys() {
		want := "yes"
		if key == "clusters" || DeclarationOf(key).Restart {
			want = "no"
		}
		if documented[key] != want {
			t.Errorf("%s: the reference has %q in the column Reload, want %q", key, documented[key], want)
		}
	}
}
