package cluster

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// ErrConninfo means that libpq would reject a connection string. Errors that wrap it never include the
// string, which may contain a password.
var ErrConninfo = errors.New("malformed connection string")

// ParseConninfo parses a libpq connection string in keyword/value form or as a postgresql:// URI
// (PostgreSQL documentation, "Connection Strings"). If a keyword is repeated, its last value applies.
// Keywords with an empty value are omitted.
func ParseConninfo(s string) (Conninfo, error) {
	for _, scheme := range []string{"postgresql://", "postgres://"} {
		if rest, ok := strings.CutPrefix(s, scheme); ok {
			return parseURI(rest)
		}
	}
	var c Conninfo
	rest := skipSpace(s)
	for rest != "" {
		key, value, tail, err := cutParameter(rest)
		if err != nil {
			return nil, err
		}
		c, rest = c.Set(key, value), skipSpace(tail)
	}
	return c, nil
}

// conninfoSpace lists the characters that C's isspace accepts.
const conninfoSpace = " \t\n\v\f\r"

func skipSpace(s string) string { return strings.TrimLeft(s, conninfoSpace) }

// cutParameter reads one keyword = value from the beginning of s.
func cutParameter(s string) (key, value, rest string, err error) {
	end := strings.IndexAny(s, "="+conninfoSpace)
	if end < 0 {
		end = len(s)
	}
	key, rest = s[:end], skipSpace(s[end:])
	if !isKeyword(key) {
		return "", "", "", fmt.Errorf("%w: a keyword was expected", ErrConninfo)
	}
	rest, ok := strings.CutPrefix(rest, "=")
	if !ok {
		return "", "", "", fmt.Errorf("%w: missing \"=\" after a keyword", ErrConninfo)
	}
	value, rest, err = cutValue(skipSpace(rest))
	return key, value, rest, err
}

// isKeyword reports whether s consists of lower-case letters and underscores, as libpq's keywords do.
func isKeyword(s string) bool {
	return s != "" && strings.Trim(s, "abcdefghijklmnopqrstuvwxyz_") == ""
}

// cutValue reads a value that is either quoted or ends at the next space. In both forms, a backslash
// escapes the next character.
func cutValue(s string) (value, rest string, err error) {
	s, quoted := strings.CutPrefix(s, "'")
	stop := conninfoSpace
	if quoted {
		stop = "'"
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		switch {
		case strings.IndexByte(stop, s[i]) >= 0:
			return b.String(), s[i+1:], nil
		case s[i] == '\\' && i+1 < len(s):
			i++
			b.WriteByte(s[i])
		case s[i] != '\\':
			b.WriteByte(s[i])
		}
	}
	if quoted {
		return "", "", fmt.Errorf("%w: unterminated quoted value", ErrConninfo)
	}
	return b.String(), "", nil
}

// parseURI reads [user[:password]@][host[:port],...][/database][?key=value&...].
func parseURI(s string) (Conninfo, error) {
	s, query, _ := strings.Cut(s, "?")
	authority, database, _ := strings.Cut(s, "/")
	account, hosts := "", authority
	if at := strings.LastIndexByte(authority, '@'); at >= 0 {
		account, hosts = authority[:at], authority[at+1:]
	}
	user, password, _ := strings.Cut(account, ":")
	host, port := splitHosts(hosts)
	d := unescaper{}
	c := d.set(d.set(nil, "host", host), "port", port)
	c = d.set(d.set(d.set(c, "user", user), "password", password), "dbname", database)
	for _, pair := range strings.FieldsFunc(query, func(r rune) bool { return r == '&' }) {
		key, value, ok := strings.Cut(pair, "=")
		if !ok || !isKeyword(key) {
			return nil, fmt.Errorf("%w: a URI parameter must have the form key=value", ErrConninfo)
		}
		c = d.set(c, key, value)
	}
	if d.failed {
		return nil, fmt.Errorf("%w: bad percent-encoding in a URI", ErrConninfo)
	}
	return c, nil
}

// splitHosts splits "host:port,[::1]:port" into libpq's comma-separated lists of hosts and ports.
func splitHosts(s string) (hosts, ports string) {
	var h, p []string
	for _, hostPort := range strings.Split(s, ",") {
		host, port := hostPort, ""
		if colon := strings.LastIndexByte(hostPort, ':'); colon > strings.LastIndexByte(hostPort, ']') {
			host, port = hostPort[:colon], hostPort[colon+1:]
		}
		h, p = append(h, strings.Trim(host, "[]")), append(p, port)
	}
	hosts, ports = strings.Join(h, ","), strings.Join(p, ",")
	return strings.Trim(hosts, ","), strings.Trim(ports, ",")
}

// unescaper decodes percent-encoding and records whether any input was invalid.
type unescaper struct{ failed bool }

func (u *unescaper) unescape(s string) string {
	t, err := url.PathUnescape(s)
	if err != nil || strings.ContainsRune(t, 0) {
		u.failed = true
	}
	return t
}

func (u *unescaper) set(c Conninfo, key, value string) Conninfo {
	return c.Set(key, u.unescape(value))
}
