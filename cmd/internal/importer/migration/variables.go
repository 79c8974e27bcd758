package migration

import (
	"os"
	"regexp"
	"slices"
	"strings"
)

// templateReference matches $NAME or ${NAME} in a template that a container fills in at startup. The
// optional last character distinguishes an SQL dollar quote, such as $BODY$.
var templateReference = regexp.MustCompile(`(^|[\s=,'"])\$\{?([A-Z][A-Z0-9_]+)\}?(\$?)`)

// variable matches a reference to an environment variable in pgherd's form.
var variable = regexp.MustCompile(`\$\{([A-Za-z_][A-Za-z0-9_]*)\}`)

// normalizeVariables rewrites the references to environment variables in value to pgherd's form.
func normalizeVariables(value string) string {
	return templateReference.ReplaceAllStringFunc(value, func(match string) string {
		if strings.HasSuffix(match, "$") {
			return match
		}
		return templateReference.ReplaceAllString(match, "$1$${$2}")
	})
}

// normalizeValue is normalizeVariables for the value of a named setting. A password may well begin with
// a dollar sign, so it counts as a reference only if that is its whole value.
func normalizeValue(name, value string) string {
	normalized := normalizeVariables(value)
	if strings.Contains(name, "password") && variable.FindString(normalized) != normalized {
		return value
	}
	return normalized
}

// expandVariables replaces the references to those environment variables that are set.
func expandVariables(value string) string {
	return variable.ReplaceAllStringFunc(value, func(reference string) string {
		if found, ok := os.LookupEnv(reference[2 : len(reference)-1]); ok {
			return found
		}
		return reference
	})
}

func hasVariable(value string) bool { return variable.MatchString(value) }

// variablesIn returns the sorted names of the environment variables to which text refers.
func variablesIn(text string) (names []string) {
	for _, m := range variable.FindAllStringSubmatch(text, -1) {
		names = appendNew(names, m[1])
	}
	slices.Sort(names)
	return names
}
