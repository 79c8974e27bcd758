package config

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestMigratingNamesKeys checks that docs/migrating.md and the list of names have only keys that exist, and agree
// with the errors for PgBouncer and Pgpool-II parameters, including those that have no equivalent.
func TestMigratingNamesKeys(t *testing.T) {
	text := readText(t, "../../docs/migrating.md")
	if found := checkParameterRows(t, readText(t, "testdata/parameter_names.txt"), ""); found < 100 {
		t.Errorf("only %d parameters were found in the list of names", found)
	}
	if found := checkParameterRows(t, text, ` [^|]*\|`); found < 25 {
		t.Errorf("only %d parameters were found in the manual", found)
	}
	tables := strings.Split(text, "| Parameter | Alternative |")[1:]
	if len(tables) != 2 {
		t.Errorf("found %d tables of parameters without an equivalent, want 2", len(tables))
	}
	for _, table := range tables {
		for _, row := range regexp.MustCompile("(?m)^\\| (`.*?) \\| ").FindAllStringSubmatch(strings.Split(table, "\n\n")[0], -1) {
			for _, m := range quotedName.FindAllStringSubmatch(row[1], -1) {
				if parameter := strings.ReplaceAll(m[1], "*", "x"); !strings.ContainsAny(parameter, "[-") && !HasNoEquivalent(parameter) {
					t.Errorf("%s has no equivalent, but errors do not say so", m[1])
				}
			}
		}
	}
}

var quotedName = regexp.MustCompile("`([^`]+)`")

// checkParameterRows checks the table rows that map parameters to keys, and counts the parameters. notes is a pattern for
// the rest of such a row.
func checkParameterRows(t *testing.T, text, notes string) (found int) {
	t.Helper()
	for _, row := range regexp.MustCompile("(?m)^\\| ([^|]*`[^|]*) \\| ([^|]*`[^|]*) \\|"+notes+"$").FindAllStringSubmatch(text, -1) {
		var ours []string
		for _, m := range quotedName.FindAllStringSubmatch(row[2], -1) {
			ours = append(ours, m[1])
			known := func(key string) bool { return key == m[1] || strings.HasPrefix(key, strings.TrimSuffix(m[1], "*")) }
			if !slices.ContainsFunc(allKeys(), known) {
				t.Errorf("%s is not a key", m[1])
			}
		}
		for _, m := range quotedName.FindAllStringSubmatch(row[1], -1) {
			found++
			section, all := strings.CutSuffix(ours[0], "*")
			switch key, ok := translateParameter("", m[1], nil); {
			case strings.Contains(row[2], ".NAME."):
			case all && !strings.HasSuffix(m[1], "...") && !slices.Contains(allKeys(), section+m[1]):
				t.Errorf("%s%s is not a key", section, m[1])
			case ok && !all && !slices.Contains(ours, key):
				t.Errorf("%s is %s in errors, and %s in the table", m[1], key, row[2])
			case HasNoEquivalent(m[1]):
				t.Errorf("%s has an equivalent in the table, but not in errors", m[1])
			}
		}
	}
	return found
}
