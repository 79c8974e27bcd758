package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/text"
)

// unknownKeyMessage returns the error message for a key that the section does not have. section is ""
// at the top level.
func unknownKeyMessage(section, name string, known []string) string {
	msg := fmt.Sprintf("unknown key %q", joinKey(section, name))
	if key, ok := translateParameter(section, name, known); ok {
		return fmt.Sprintf("%s; in pgherd, this key is named %q", msg, key)
	}
	if HasNoEquivalent(name) {
		return msg + "; pgherd has no equivalent, so remove it (docs/migrating.md describes the alternatives)"
	}
	if near, ok := nearestKey(name, known); ok {
		return fmt.Sprintf("%s; did you mean %q?", msg, joinKey(section, near))
	}
	if near, ok := nearestKey(name, leafKeys()); ok && strings.Contains(name, ".") {
		return fmt.Sprintf("%s; did you mean %q?", msg, near)
	}
	if elsewhere, ok := findInOtherSection(name); ok {
		return fmt.Sprintf("%s; did you mean %q?", msg, elsewhere)
	}
	return msg + "; valid keys in this section: " + strings.Join(known, ", ")
}

func joinKey(section, name string) string {
	if section == "" {
		return name
	}
	return section + "." + name
}

// nearestKey returns the first key in known that has the smallest edit distance to name. At most a
// third of the letters may differ, or one letter in a short name.
func nearestKey(name string, known []string) (string, bool) {
	plausible := slices.DeleteFunc(slices.Clone(known), func(key string) bool { return areOpposites(name, key) })
	best := text.NearestWithin(max(1, len(name)/3), name, plausible)
	return best, best != ""
}

// areOpposites reports whether two names contain words of opposite meaning, such as min and max.
func areOpposites(a, b string) bool {
	for _, pair := range [...][2]string{{"min", "max"}, {"read", "write"}, {"client", "server"}, {"primary", "standby"}, {"1st", "2nd"},
		{"admin", "stats"}, {"failover", "failback"}, {"cert", "key"}, {"white", "write"}, {"black", "read"}} {
		first, second := hasWord(a, pair[0]) && hasWord(b, pair[1]), hasWord(a, pair[1]) && hasWord(b, pair[0])
		if first || second {
			return true
		}
	}
	return false
}

// hasWord reports whether part is one of the underscore-separated words of name.
func hasWord(name, part string) bool { return slices.Contains(strings.Split(name, "_"), part) }

// findInOtherSection returns the full name of a key in any section whose last part is name.
func findInOtherSection(name string) (string, bool) {
	for _, key := range leafKeys() {
		if strings.HasSuffix(key, "."+name) {
			return key, true
		}
	}
	return "", false
}
