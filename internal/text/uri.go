package text

import (
	"regexp"
	"strings"
)

var (
	// uriWithPassword allows spaces and quotes in a password, as libpq does, but a URI of another program ends
	// with its string in JSON. JSON may also escape the slashes.
	uriWithPassword = regexp.MustCompile(`(postgres[\w+]*:\\?/\\?/[^:/"\n]*:)[^/\n]+@|(:\\?/\\?/[^\s:/"]*:)(?:[^/"\n]|"[^,/\n])+@`)
	// uriParts has the scheme, the authority, and what follows up to a colon, which may belong to the next URI.
	uriParts = regexp.MustCompile(`([\w+]*):\\?/\\?/([^\s/\\"'?]*)([^\s"':]*)`)
	// uriParameters matches a query, in whose values an @ is common.
	uriParameters = regexp.MustCompile(`\?\w+=.*`)
	// hostList matches hosts with optional ports, and the punctuation that may follow them in a sentence.
	hostList = regexp.MustCompile("^(?:(?:\\[[^]]*]|[^:,]*)(?::\\d*)?(?:,|[.:;)>`]*$))+$")
)

// RedactURIs replaces the password of each URI of the form scheme://user:password@host. If a URI cannot be parsed,
// neither its password nor its end is known, so all of it is replaced, with the rest of its line.
func RedactURIs(s string) string {
	lines := strings.Split(uriWithPassword.ReplaceAllString(s, "${1}${2}***@"), "\n")
	for i, line := range lines {
		if start := indexMalformedURI(line); start >= 0 {
			lines[i] = line[:start] + "***"
		}
	}
	return strings.Join(lines, "\n")
}

// HasURIWithPassword reports whether RedactURIs would hide anything.
func HasURIWithPassword(s string) bool {
	mayHaveURI := strings.Contains(s, "://") || strings.Contains(s, `:\/\/`)
	return mayHaveURI && RedactURIs(s) != s
}

// indexMalformedURI returns the start of the first URI that cannot be parsed and may have a password, or -1. The usual
// cause is an unencoded slash in the password, whose parts then look like a port and a path.
func indexMalformedURI(line string) int {
	lastAt := strings.LastIndexByte(line, '@')
	for from := 0; ; {
		m := uriParts.FindStringSubmatch(line[from:])
		if m == nil {
			return -1
		}
		start := from + strings.Index(line[from:], m[0])
		scheme, authority, path := strings.ToLower(m[1]), m[2], m[3]
		path = uriParameters.ReplaceAllString(path, "")
		hosts := authority[strings.LastIndexByte(authority, '@')+1:]
		isWeb := scheme == "http" || scheme == "https" // Such a URL often has an @ in its path, and seldom a password.
		atFollows := lastAt > start
		switch {
		case !hostList.MatchString(hosts) && (atFollows || !isWeb):
			return start
		case strings.HasSuffix(hosts, ":") && path != "" && atFollows: // The password begins with a slash.
			return start
		case !isWeb && strings.Contains(authority, ":") && strings.Contains(path, "@"):
			return start
		}
		from = start + len(m[0]) - len(path)
	}
}
