package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMemberFindsItsName(t *testing.T) {
	t.Parallel()
	for fleet, want := range map[string]string{
		"members: {a: 192.0.2.201:1, b: 127.0.0.1:1}":          "b",
		"members: {a: 192.0.2.201:1, b: localhost:1}":          "b",
		"members: {a: 192.0.2.201:1, b: 127.0.0.1:1}, name: a": "a",
		"members: {a: 127.0.0.1:2, b: 127.0.0.1:1}":            "",
		"members: {a: 192.0.2.201:1, b: 192.0.2.202:1}":        "",
	} {
		file := filepath.Join(t.TempDir(), "pgherd.yaml")
		if err := os.WriteFile(file, []byte("fleet: {secret_file: key, "+fleet+"}"), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := LoadMember(file)
		refused := err != nil && strings.Contains(err.Error(), "fleet.name")
		if c.Fleet.Name != want || refused != (want == "") {
			t.Errorf("%s: name %q, error %v", fleet, c.Fleet.Name, err)
		}
	}
}
