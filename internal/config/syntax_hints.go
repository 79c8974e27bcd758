package config

import (
	"bytes"
	"regexp"
	"unicode"
)

// findINISyntax detects a file in the format of pgbouncer.ini or pgpool.conf. It returns the number of
// a line that has a PgBouncer section header, or of the first line that is not a comment if that line
// is a section header or an assignment. Otherwise it returns 0.
func findINISyntax(data []byte) int {
	line := 0
	if at := regexp.MustCompile(`(?m)^\[(databases|pgbouncer)\]`).FindIndex(data); at != nil {
		return lineAt(data, at[0])
	}
	for text := range bytes.Lines(data) {
		line++
		text = bytes.TrimSpace(text)
		if len(text) == 0 || text[0] == '#' || text[0] == ';' {
			continue
		}
		if regexp.MustCompile(`^(\[\w+\]\s*([;#].*)?$|\w+\s*=)`).Match(text) {
			return line
		}
		return 0
	}
	return 0
}

// lineText returns the line of data that has the given number, counted from 1.
func lineText(data []byte, number int) []byte {
	for text := range bytes.Lines(data) {
		number--
		if number == 0 {
			return text
		}
	}
	return nil
}

// explainSyntaxError looks in a line for common mistakes that the YAML parser reports poorly. It
// returns an explanation, or "" if it finds none.
func explainSyntaxError(line []byte) string {
	switch {
	case regexp.MustCompile(`^ *\t`).Match(line):
		return "YAML does not allow tabs for indentation; indent with spaces"
	case bytes.ContainsFunc(line, func(c rune) bool { return c > unicode.MaxASCII && unicode.IsSpace(c) }):
		return pastedSpaceMessage
	case bytes.HasPrefix(line, []byte("```")):
		return "``` is Markdown markup that was copied with the text; remove the line"
	}
	return ""
}

const (
	// pastedSpace matches the characters that look like a space, or like nothing, but are ordinary
	// characters to YAML.
	pastedSpace = `[\x{a0}\x{1680}\x{2000}-\x{200b}\x{202f}\x{205f}\x{2060}\x{3000}\x{feff}]`

	pastedSpaceMessage = "the line contains a non-ASCII space, as text copied from a web page often does; replace it with an ordinary space"
)

// blamePastedSpace replaces the errors of a file that could not be decoded, if a line has a non-ASCII
// space where YAML expects an ordinary one. Such a space changes the structure of the file, so the
// errors are misleading and often concern other lines. It reports whether it found such a line.
func (r *report) blamePastedSpace(data []byte) bool {
	quotedOrComment := regexp.MustCompile(`"(\\.|[^"\\])*"|'[^']*'|(^|\s)#.*`)
	misplaced := regexp.MustCompile(`(^|[\s:,{\[]|^\s*-)` + pastedSpace + `|` + pastedSpace + `($|[\s:,}\]#])`)
	var errs []*Error
	number := 0
	for line := range bytes.Lines(data) {
		number++
		if misplaced.Match(quotedOrComment.ReplaceAll(line, []byte(`""`))) {
			errs = append(errs, &Error{File: r.file, Line: number, Msg: "not valid YAML: " + pastedSpaceMessage})
		}
	}
	if errs != nil {
		r.errs = errs
	}
	return errs != nil
}

// hasPastedSpaceAround reports whether an unquoted value begins or ends with a non-ASCII space.
func hasPastedSpaceAround(text string) bool {
	return regexp.MustCompile(`^` + pastedSpace + `|` + pastedSpace + `$`).MatchString(text)
}
