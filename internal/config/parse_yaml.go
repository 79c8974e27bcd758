package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"gopkg.in/yaml.v3"
)

// parseYAML parses the single YAML document in data. An empty file is an empty mapping. If the syntax
// is invalid, parseYAML records the error and returns false.
func (r *report) parseYAML(data []byte) (root *yaml.Node, ok bool) {
	if at := firstBadRune(data); at >= 0 {
		r.failAt(lineAt(data, at), "", "%s", describeBadRune(data[at:]))
		return nil, false
	}
	if line := findINISyntax(data); line > 0 {
		r.failAt(line, "", "the file is not YAML, but has the format of pgbouncer.ini or pgpool.conf; "+
			`convert it with "pgherd import FILE"`)
		return nil, false
	}
	var document, second yaml.Node
	in := yaml.NewDecoder(bytes.NewReader(data))
	err := in.Decode(&document)
	if errors.Is(err, io.EOF) {
		return &yaml.Node{Kind: yaml.MappingNode}, true
	}
	if err == nil {
		err = in.Decode(&second)
	}
	switch {
	case errors.Is(err, io.EOF):
		return document.Content[0], true
	case err != nil:
		r.addSyntaxError(data, strings.TrimPrefix(err.Error(), "yaml: "))
		r.blamePastedSpace(data)
	default:
		r.failAt(second.Line, "", "a second YAML document begins here; the file must contain only one")
	}
	return nil, false
}

// addSyntaxError records an error from the YAML parser.
func (r *report) addSyntaxError(data []byte, msg string) {
	// An unquoted password that begins with * looks like an alias: its name
	// must not be shown.
	if m := regexp.MustCompile(`^unknown anchor '(.*)' referenced`).FindStringSubmatch(msg); m != nil {
		line := lineAt(data, bytes.Index(data, []byte("*"+m[1])))
		r.failAt(line, "", "not valid YAML: aliases are not supported; quote a value that begins with *")
		return
	}
	line := 1 // The parser omits the line number on the first line.
	if m := regexp.MustCompile(`^line (\d+): `).FindStringSubmatch(msg); m != nil {
		line, _ = strconv.Atoi(m[1])
		msg = msg[len(m[0]):]
		if countsFromZero(msg) {
			line++
		}
	}
	last := lineAt(data, len(bytes.TrimRight(data, "\r\n")))
	line = min(line, last)
	if cause := explainSyntaxError(lineText(data, line)); cause != "" {
		msg = cause
	}
	r.failAt(line, "", "not valid YAML: %s", msg)
}

// countsFromZero reports whether msg is one of yaml.v3's grammar errors, whose line numbers start at 0.
// The line numbers of its scanner errors start at 1.
func countsFromZero(msg string) bool {
	return regexp.MustCompile(`^did not find expected (key|node content|<|'-'|',')`).MatchString(msg)
}

// firstBadRune returns the offset of the first byte that is not allowed in YAML text, or -1. The parser
// also rejects such bytes, but does not report their position.
func firstBadRune(data []byte) int {
	for at := 0; at < len(data); {
		c, size := utf8.DecodeRune(data[at:])
		if (c == utf8.RuneError && size == 1) || (unicode.IsControl(c) && !strings.ContainsRune("\t\r\n", c)) {
			return at
		}
		at += size
	}
	return -1
}

func describeBadRune(data []byte) string {
	if c, _ := utf8.DecodeRune(data); c != utf8.RuneError {
		return fmt.Sprintf("the line contains a control character (%U); remove it", c)
	}
	return "not UTF-8 text; save the file as UTF-8"
}

func lineAt(data []byte, offset int) int {
	return 1 + bytes.Count(data[:max(offset, 0)], []byte("\n"))
}
