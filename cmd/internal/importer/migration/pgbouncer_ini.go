package migration

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var (
	iniSection = regexp.MustCompile(`^\[([^\]]*)\]\s*([;#].*)?$`)
	iniSetting = regexp.MustCompile(`^(?:([\w.*${}-]+)|'([^']+)'|"([^"]+)")\s*=\s*(.*)$`)
)

// readINI reads a PgBouncer configuration file and the files that it includes.
func readINI(path string) ([]setting, error) {
	section := ""
	return readINIFile(path, &section, 0)
}

func readINIFile(path string, section *string, depth int) ([]setting, error) {
	lines, err := readLines(path, "#", ";", "--")
	if err != nil {
		return nil, err
	}
	var all []setting
	for _, l := range lines {
		if file, ok := strings.CutPrefix(l.text, "%include"); ok {
			file, err := resolveInclude(path, strings.Trim(strings.TrimSpace(file), `"'`), depth)
			if err != nil {
				return nil, err
			}
			more, err := readINIFile(file, section, depth+1)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", l.location, err)
			}
			all = append(all, more...)
			continue
		}
		if m := iniSection.FindStringSubmatch(l.text); m != nil {
			*section = strings.ToLower(m[1])
			if !slices.Contains([]string{"databases", "users", "peers", "pgbouncer"}, *section) {
				return nil, fmt.Errorf("%s: unknown section [%s]; expected [databases], [users], [peers] or [pgbouncer]", l.location, m[1])
			}
			continue
		}
		s, err := parseINISetting(l, *section)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", l.location, err)
		}
		all = append(all, s)
	}
	return all, nil
}

func parseINISetting(l line, section string) (setting, error) {
	m := iniSetting.FindStringSubmatch(l.text)
	if m == nil {
		return setting{}, errors.New("expected name = value")
	}
	s := setting{section: section, name: expandVariables(normalizeVariables(m[1] + m[2] + m[3])), value: m[4], location: l.location}
	switch {
	case section == "":
		return s, errors.New("the setting comes before the first section, such as [pgbouncer]")
	case hasVariable(s.name):
		return s, fmt.Errorf("the name refers to the environment variable %s, which is not set", variablesIn(s.name)[0])
	case section != "pgbouncer":
		return s, nil
	case strings.HasPrefix(s.value, `"`), strings.HasPrefix(s.value, "'"):
		return s, errors.New("PgBouncer treats quotes as part of the value; remove them")
	case trailingComment.MatchString(s.value) && !strings.HasSuffix(s.name, "_query"):
		return s, errors.New("PgBouncer treats a comment after a value as part of the value; move it to a line of its own")
	}
	s.name = strings.ToLower(s.name)
	s.value = normalizeValue(s.name, s.value)
	return s, nil
}

var trailingComment = regexp.MustCompile(`(^|\s)[;#]|;$`)

// connOption matches the first name=value of a connection string. A quote inside a quoted value is doubled.
var connOption = regexp.MustCompile(`^(\w+)\s*=\s*(?:'((?:[^']|'')*)'|([^\s']\S*))(?:\s+|$)`)

// swallowedOption matches the end of a name=value that has become part of the preceding value.
var swallowedOption = regexp.MustCompile(`(?i)(^|[,;&])(host|port|dbname|user)=`)

// isMistyped reports whether a match of connOption has an empty host, or a value that has swallowed the
// next setting, as in "dbname= host=a". Such a line would lead to the local socket.
func isMistyped(m []string) bool {
	return (strings.EqualFold(m[1], "host") && m[2]+m[3] == "") || swallowedOption.MatchString(m[3])
}

// parseConnString parses the value of a line in [databases], [users] or [peers], such as
// host=a port='5432' dbname = b. Like PgBouncer, it rejects all other text and names that are not in
// known. Its errors show no values, which may be passwords.
func parseConnString(s setting, known []string) (parameters, error) {
	options := parameters{}
	for rest := s.value; rest != ""; {
		m := connOption.FindStringSubmatch(rest)
		if m == nil || isMistyped(m) {
			return nil, fmt.Errorf("%s: the settings of %s are malformed; expected name=value pairs that are separated by spaces, "+
				"such as %s=value", s.location, s.name, known[0])
		}
		name, value := strings.ToLower(m[1]), strings.ReplaceAll(m[2], "''", "'")+m[3]
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("%s: %s has a setting that PgBouncer does not know in [%s]; expected %s", s.location, s.name, s.section, strings.Join(known, ", "))
		}
		if value != "" {
			options[name] = setting{name: name, value: normalizeValue(name, value), location: s.location}
		}
		rest = rest[len(m[0]):]
	}
	return options, nil
}
