package authfiles

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/pgherd/pgherd/internal/text"
)

// passwordsDir is auth.passwords_dir. Each of its directories has the files username and password, as a Kubernetes Secret of
// the type basic-auth does. It is read at each lookup, so a new password needs no reload. A directory may be empty for a
// while, because an operator can create the Secret after pgherd has started.
type passwordsDir string

// read returns the passwords by user, and what is wrong with the directories that it has left out.
func (d passwordsDir) read() (passwords map[string][]string, problems []error) {
	entries, err := os.ReadDir(string(d))
	if err != nil {
		return nil, []error{err}
	}
	passwords = map[string][]string{}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") { // Kubernetes keeps the versions of a volume there.
			continue
		}
		user, userErr := readLine(filepath.Join(string(d), e.Name(), "username"))
		password, passwordErr := readLine(filepath.Join(string(d), e.Name(), "password"))
		if err := cmp.Or(userErr, passwordErr); err != nil {
			problems = append(problems, err)
		} else {
			passwords[user] = append(passwords[user], password)
		}
	}
	return passwords, problems
}

func readLine(path string) (string, error) {
	data, err := os.ReadFile(path)
	line := strings.TrimRight(string(text.Decode(data)), "\r\n")
	if err == nil && (line == "" || strings.Contains(line, "\n")) {
		err = fmt.Errorf("%s must contain a single line", path)
	}
	return line, err
}

// passwordsOf is a users.PasswordSource.
func (d passwordsDir) passwordsOf(user string) []string {
	if d == "" {
		return nil
	}
	passwords, _ := d.read()
	return passwords[user]
}

func (d passwordsDir) warnings() (all []string) {
	if d == "" {
		return nil
	}
	_, problems := d.read()
	for _, err := range problems {
		all = append(all, fmt.Sprintf("auth.passwords_dir: %v; in Kubernetes, check the name of the Secret", err))
	}
	return all
}
