package migration

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha1" //nolint:gosec // Pgpool-II's choice
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// passwdEntry matches a line of pool_passwd, which has the form user:secret. A colon inside a field is
// escaped with a backslash.
var passwdEntry = regexp.MustCompile(`^((?:\\.|[^\\:])+):((?:\\.|[^\\:])*)`)

// readPasswords reads a pool_passwd file. It returns each user's password or MD5 hash, and the users
// whose passwords could not be decrypted. key is the key for AES-encrypted passwords.
func readPasswords(path, key string) (secrets map[string]string, undecrypted []string, err error) {
	data, err := readText(path)
	if err != nil {
		return nil, nil, err
	}
	secrets = map[string]string{}
	for line := range strings.Lines(string(data)) {
		m := passwdEntry.FindStringSubmatch(strings.TrimSpace(line))
		if m == nil || m[1][0] == '#' {
			continue
		}
		unescape := func(s string) string { return regexp.MustCompile(`\\(.)`).ReplaceAllString(s, "$1") }
		user, secret := unescape(m[1]), unescape(m[2])
		if secret, err = decodeSecret(secret, key); err != nil {
			undecrypted = append(undecrypted, user)
			continue
		}
		secrets[user] = secret
	}
	return secrets, undecrypted, nil
}

// decodeSecret decodes a password from pool_passwd or from a password parameter, where it may have the
// prefix TEXT or AES.
func decodeSecret(text, key string) (string, error) {
	if rest, ok := strings.CutPrefix(text, "TEXT"); ok {
		return rest, nil
	}
	rest, ok := strings.CutPrefix(text, "AES")
	if !ok {
		return text, nil
	}
	if key == "" {
		return "", errors.New("the password is encrypted, and no key is available")
	}
	return decrypt(rest, key)
}

// decrypt decrypts the output of pg_enc. The cipher is AES-256-CBC, and its key and initialization
// vector are derived from the contents of the key file with SHA-1.
func decrypt(encoded, key string) (string, error) {
	b, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(b) == 0 || len(b)%aes.BlockSize != 0 {
		return "", errors.New("the encrypted password does not have the format of pg_enc")
	}
	var derived, last []byte
	for len(derived) < 48 {
		sum := sha1.Sum(append(last, key...)) //nolint:gosec // see above
		last = sum[:]
		derived = append(derived, last...)
	}
	block, err := aes.NewCipher(derived[:32])
	if err != nil {
		return "", err
	}
	cipher.NewCBCDecrypter(block, derived[32:48]).CryptBlocks(b, b)
	padding := int(b[len(b)-1])
	if padding == 0 || padding > aes.BlockSize || strings.Trim(string(b[len(b)-padding:]), string(rune(padding))) != "" {
		return "", errors.New("the key does not match the encrypted password")
	}
	return string(b[:len(b)-padding]), nil
}

// md5Hash matches an MD5-hashed password.
var md5Hash = regexp.MustCompile(`^md5[0-9a-f]{32}$`)

// isHash reports whether a secret is an MD5 hash or a SCRAM verifier, and not the password itself.
func isHash(secret string) bool {
	return md5Hash.MatchString(secret) || strings.HasPrefix(secret, "SCRAM-SHA-256$")
}

// formatUsersFile formats the secrets as an auth.users_file.
func formatUsersFile(secrets map[string]string) string {
	var b strings.Builder
	for _, user := range slices.Sorted(maps.Keys(secrets)) {
		fmt.Fprintln(&b, quote(user), quote(secrets[user]))
	}
	return b.String()
}

// quote quotes a field of a users file or an HBA file.
func quote(text string) string { return `"` + strings.ReplaceAll(text, `"`, `""`) + `"` }
