package pcp

import (
	"crypto/md5"
	"crypto/rand"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"regexp"
	"strings"

	"github.com/pgherd/pgherd/internal/text"
)

// Users maps the users of a pcp.conf to the MD5 hashes of their passwords.
type Users map[string]string

// LoadUsers reads a pcp.conf. Each line has the form user:hash, with the hash as pg_md5 prints it.
func LoadUsers(path string) (Users, error) {
	data, err := text.Read(path)
	if err != nil {
		return nil, err
	}
	users, number := Users{}, 0
	for line := range strings.Lines(string(data)) {
		number++
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		m := regexp.MustCompile(`^([^:]+):([0-9a-fA-F]{32})$`).FindStringSubmatch(line)
		if m == nil {
			return nil, fmt.Errorf("%s:%d: expected user:hash, where hash is the output of pg_md5 for the password", path, number)
		}
		users[m[1]] = strings.ToLower(m[2])
	}
	return users, nil
}

func newSalt() (salt [4]byte) {
	_, _ = rand.Read(salt[:]) // rand.Read never fails.
	return salt
}

func hashOf(texts ...string) string {
	sum := md5.Sum([]byte(strings.Join(texts, "")))
	return hex.EncodeToString(sum[:])
}

// verify reports whether response proves that the client knows the user's password.
func (u Users) verify(user, response string, salt [4]byte) bool {
	secret, known := u[user]
	want := hashOf(hashOf(secret, user), string(salt[:]))
	return subtle.ConstantTimeCompare([]byte(want), []byte(response)) == 1 && known
}
