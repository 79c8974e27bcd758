package config

import (
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/pgherd/pgherd/internal/password"
	"github.com/pgherd/pgherd/internal/text"
)

// expandPassword replaces a password of the form ${NAME} with the value of the environment variable.
func (r resolver) expandPassword(key string, password Secret) Secret {
	if !regexp.MustCompile(`^\$\{[A-Za-z_][A-Za-z0-9_]*(:?[-?+].*)?\}$`).MatchString(password.Reveal()) {
		return password
	}
	value, err := lookupVariable(password.Reveal(), r.lookupEnv)
	switch {
	case err != nil:
		r.failf(key, "%v", err)
	case value == "":
		r.warn(key, "the environment variable is empty")
	}
	return NewSecret(value)
}

// resolveDatabasePasswords resolves the passwords of the forced users.
func (r resolver) resolveDatabasePasswords(c *Config) {
	for _, name := range slices.Sorted(maps.Keys(c.Databases)) {
		d := c.Databases[name]
		d.PasswordFile = r.absPath(d.PasswordFile)
		d.Password = r.resolvePassword("databases."+name, d.Password, d.PasswordFile)
		c.Databases[name] = d
	}
}

// resolvePassword checks that a section has at most one source for its password, and that its password
// file is usable. It returns the value of the key password.
func (r resolver) resolvePassword(section string, given Secret, file string) Secret {
	keys := []string{section + ".password", section + ".password_file", section + ".password_command"}
	switch set := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !r.hasKey(key) }); {
	case len(set) > 1:
		r.failf(set[1], "%s is also set; remove one of the two keys", set[0])
	case file != "":
		if _, err := readPasswordFile(r.readFile, file); err != nil {
			r.failf(keys[1], "%v", err)
		}
	}
	return r.expandPassword(keys[0], given)
}

// readPasswordFile reads a password from a one-line file. The line ending is not part of the password.
func readPasswordFile(read func(path string) ([]byte, error), path string) (string, error) {
	data, err := read(path)
	if err != nil {
		return "", fmt.Errorf("could not read the password: %w", err)
	}
	password := trailingLines.ReplaceAllString(string(text.Decode(data)), "")
	if why := passwordFileProblem(password); why != "" {
		return "", fmt.Errorf("%s must contain a single line with only the password: %s", path, why)
	}
	return password, nil
}

var (
	trailingLines = regexp.MustCompile(`(\n[ \t]*)+$`)
	pgpassLine    = regexp.MustCompile(`^[^:]+:(\d+|\*):[^:]+:[^:]+:.`)
)

// isPgpassLine reports whether line has the format of a .pgpass entry.
func isPgpassLine(line string) bool { return pgpassLine.MatchString(line) }

// passwordFileProblem explains why the contents of a password file are probably not the intended
// password, or returns "" if they look right. A password that really has such a form can be set in
// the key password.
func passwordFileProblem(text string) string {
	const quotes = "\"'`" + typographicQuotes
	first, _ := utf8.DecodeRuneInString(text)
	last, size := utf8.DecodeLastRuneInString(text)
	switch {
	case text == "":
		return "the file is empty"
	case strings.Contains(text, "\n"):
		return "the file has several lines"
	case !utf8.ValidString(text):
		return "the file is not UTF-8 text"
	case strings.TrimSpace(text) != text:
		return "the line begins or ends with white space; if that is part of the password, use the key password"
	case len(text) > size && strings.ContainsRune(quotes, first) && strings.ContainsRune(quotes, last):
		return "the line is enclosed in quotes; if they are part of the password, use the key password"
	case isPgpassLine(text):
		return "the line is a .pgpass entry; keep only its last field"
	}
	return ""
}

// PasswordSource returns the source for the keys password_file and password_command of a section, or nil
// if neither is set.
func (c *Config) PasswordSource(file, command string) password.Source {
	switch {
	case file != "":
		return c.Passwords.File(file, func(path string) (string, error) { return readPasswordFile(os.ReadFile, path) })
	case command != "":
		return c.Passwords.Command(password.Command{Text: command, TTL: c.Monitor.CommandTTL, Timeout: c.Monitor.CommandTimeout})
	}
	return nil
}

const masked = "***"

// Secret is a password or a password verifier. It appears as *** however it is formatted, logged or
// marshalled; only Reveal returns the text. Compare the revealed texts, not the Secrets.
type Secret struct {
	// text is a pointer because fmt calls no methods on a Secret in an unexported field. In that case
	// fmt prints the address instead of the text.
	text *string
}

// NewSecret wraps text in a Secret.
func NewSecret(text string) Secret { return Secret{text: &text} }

// Reveal returns the hidden text, or "" for the zero Secret.
func (s Secret) Reveal() string {
	if s.text == nil {
		return ""
	}
	return *s.text
}

// IsZero reports whether the secret is unset or empty.
func (s Secret) IsZero() bool { return s.Reveal() == "" }

// String returns ***.
func (s Secret) String() string { return masked }

// GoString returns ***.
func (s Secret) GoString() string { return masked }

// MarshalText returns ***. JSON and YAML encoders use it.
func (s Secret) MarshalText() ([]byte, error) { return []byte(masked), nil }

// Format writes *** for every verb.
func (s Secret) Format(f fmt.State, _ rune) { io.WriteString(f, masked) }
