package host

import (
	"strings"
	"testing"
)

const sampleKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5"

// TestPrepareScriptArguments checks that only plain names and a public key get into a script that root runs.
func TestPrepareScriptArguments(t *testing.T) {
	t.Parallel()
	script, err := PrepareScript("postgres", sampleKey+" it's $(mine)\n", []string{"db", "pg@a.service"})
	if want := "owner='postgres'\nkey='" + sampleKey + "'\nunits='db.service pg@a.service'\n"; err != nil || !strings.Contains(script, want) {
		t.Errorf("the script lacks %q: %v", want, err)
	}
	for _, bad := range [][3]string{
		{"postgres", "-----BEGIN OPENSSH PRIVATE KEY-----\nsecret", "db"}, {"postgres", sampleKey + "\n" + sampleKey, "db"},
		{"ALL", sampleKey, "db"}, {`a"b`, sampleKey, "db"}, {"postgres", sampleKey, "*"}, {"postgres", sampleKey, "db ssh"},
	} {
		if _, err := PrepareScript(bad[0], bad[1], bad[2:]); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: error %v", bad, err)
		}
	}
}

func FuzzPrepareScript(f *testing.F) {
	f.Add("postgres", sampleKey, "db")
	f.Fuzz(func(t *testing.T, owner, key, unit string) {
		script, err := PrepareScript(owner, key, []string{unit})
		for _, special := range []string{"\n", "$", "`", `"`, `\`, "*", "|"} {
			if err == nil && strings.Count(script, special) != strings.Count(prepareScript, special) {
				t.Errorf("an argument has added %q to the script", special)
			}
		}
	})
}
