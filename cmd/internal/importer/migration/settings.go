package migration

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// setting is one parameter of a configuration file.
type setting struct {
	section, name, value string
	location             string // location is file:line, for messages.
	isDefault            bool   // isDefault is true if the file does not set the parameter.
}

// maxIncludeDepth limits the nesting of included files.
const maxIncludeDepth = 10

// line is a line of a file that is neither empty nor a comment.
type line struct {
	text     string // text has no surrounding white space.
	location string // location is file:line, for messages.
}

// readLines returns the lines of a file, except empty lines and those that begin with one of the
// comment prefixes.
func readLines(path string, comments ...string) (all []line, err error) {
	data, err := readText(path)
	if err != nil {
		return nil, err
	}
	number := 0
	for words := range strings.Lines(string(data)) {
		number++
		l := line{strings.TrimSpace(words), fmt.Sprintf("%s:%d", path, number)}
		if l.text == "" || slices.ContainsFunc(comments, func(mark string) bool { return strings.HasPrefix(l.text, mark) }) {
			continue
		}
		if why := characterProblem(l.text); why != "" {
			return nil, fmt.Errorf("%s: %s", l.location, why)
		}
		all = append(all, l)
	}
	return all, nil
}

// templateMark matches the placeholders of Jinja, Go and ERB templates.
var templateMark = regexp.MustCompile(`\{\{.*\}\}|\{%.*%\}|<%.*%>`)

// characterProblem describes invalid characters in line, or returns "" if there are none.
func characterProblem(line string) string {
	switch {
	case !utf8.ValidString(line):
		return "not UTF-8 text; save the file as UTF-8"
	case strings.ContainsFunc(line, func(c rune) bool { return c > unicode.MaxASCII && unicode.IsSpace(c) }):
		return "the line contains a non-ASCII space, as text copied from a web page often does; replace it with an ordinary space"
	case strings.ContainsFunc(line, func(c rune) bool { return c != '\t' && unicode.IsControl(c) }), strings.ContainsAny(line, "\u00ad\u200b\u200e\u200f\u2060\ufeff"):
		return "the line contains an invisible character; type it again"
	case templateMark.MatchString(line):
		return "the line contains a placeholder of a template; import the file that is generated from this template"
	}
	return ""
}

// gucLine matches a line of pgpool.conf, which has the form name = value or name value. The value may
// be quoted, and a comment may follow. A backslash keeps a quote from ending the value, and remains
// part of the value.
var gucLine = regexp.MustCompile(`^\s*([A-Za-z_][\w.]*)\s*=?\s*(?:'((?:\\.|[^'])*)'|([^\s#'"=][^\s#']*))\s*(?:#.*)?$`)

// readGUC reads a Pgpool-II configuration file.
func readGUC(path string) ([]setting, error) { return readGUCFile(path, 0) }

func readGUCFile(path string, depth int) ([]setting, error) {
	lines, err := readLines(path, "#")
	if err != nil {
		return nil, err
	}
	var all []setting
	for _, l := range lines {
		m := gucLine.FindStringSubmatch(l.text)
		if m == nil {
			return nil, fmt.Errorf("%s: expected name = value or name = 'value'", l.location)
		}
		name, value := strings.ToLower(m[1]), m[2]+m[3]
		if name != "include" {
			all = append(all, setting{name: name, value: normalizeValue(name, value), location: l.location})
			continue
		}
		file, err := resolveInclude(path, value, depth)
		if err != nil {
			return nil, err
		}
		more, err := readGUCFile(file, depth+1)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", l.location, err)
		}
		all = append(all, more...)
	}
	return all, nil
}

// resolveInclude returns the path of a file that the file at path includes.
func resolveInclude(path, file string, depth int) (string, error) {
	if depth >= maxIncludeDepth {
		return "", fmt.Errorf("%s: included files are nested more than %d levels deep", path, maxIncludeDepth)
	}
	if filepath.IsAbs(file) {
		return file, nil
	}
	return filepath.Join(filepath.Dir(path), file), nil
}
