package wire

import (
	"crypto/md5"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"encoding/hex"
	"strings"
)

// Codes of Authentication messages.
const (
	AuthOK           = 0
	AuthCleartext    = 3
	AuthMD5          = 5
	AuthSASL         = 10
	AuthSASLContinue = 11
	AuthSASLFinal    = 12
)

// AppendAuth appends an Authentication message.
func AppendAuth[S string | []byte](b []byte, code uint32, data S) []byte {
	b, at := Begin(b, Authentication)
	b = binary.BigEndian.AppendUint32(b, code)
	return End(append(b, data...), at)
}

// ParseAuth parses the body of an Authentication message.
func ParseAuth(body []byte) (code uint32, data []byte, err error) {
	if len(body) < 4 {
		return 0, nil, Violation("Authentication message of %d bytes", len(body))
	}
	return binary.BigEndian.Uint32(body), body[4:], nil
}

// AppendSASLInitial appends SASLInitialResponse.
func AppendSASLInitial(b []byte, mechanism string, data []byte) []byte {
	b, at := Begin(b, Password)
	b = AppendString(b, mechanism)
	b = binary.BigEndian.AppendUint32(b, uint32(len(data)))
	return End(append(b, data...), at)
}

// ParseSASLInitial parses the body of a SASLInitialResponse.
func ParseSASLInitial(body []byte) (mechanism string, data []byte, err error) {
	name, rest, ok := CString(body)
	if !ok || len(rest) < 4 {
		return "", nil, Violation("malformed SASLInitialResponse")
	}
	if n := binary.BigEndian.Uint32(rest); uint64(n) != uint64(len(rest)-4) {
		return "", nil, Violation("SASLInitialResponse declares %d bytes but contains %d", n, len(rest)-4)
	}
	return string(name), rest[4:], nil
}

// MD5Password returns the response to AuthMD5. password is either plaintext or a stored MD5 secret.
func MD5Password(user, password string, salt []byte) string {
	inner := password
	if !IsMD5Secret(password) {
		inner = MD5Secret(user, password)
	}
	return "md5" + md5hex(append([]byte(inner[3:]), salt...))
}

func md5hex(b []byte) string {
	sum := md5.Sum(b)
	return hex.EncodeToString(sum[:])
}

// IsMD5Secret reports whether s is pg_authid's md5 form of a password: md5 and
// 32 hexadecimal digits.
func IsMD5Secret(s string) bool {
	digest, ok := strings.CutPrefix(s, "md5")
	_, err := hex.DecodeString(digest)
	return ok && err == nil && len(digest) == 32
}

// MD5Secret returns the MD5 secret of a password in the format of pg_authid.
func MD5Secret(user, password string) string { return "md5" + md5hex([]byte(password+user)) }

// Check reports whether password matches v, and returns the password's client key. It runs PBKDF2.
func (v *Verifier) Check(password string) (clientKey []byte, ok bool) {
	keys, err := DeriveKeys(password, v.Salt, v.Iterations)
	if err != nil {
		return nil, false
	}
	stored := sha256.Sum256(keys.ClientKey)
	return keys.ClientKey, subtle.ConstantTimeCompare(stored[:], v.StoredKey) == 1
}

// EqualSecrets reports whether two secrets are equal. Its running time does not reveal where they
// differ.
func EqualSecrets(a, b string) bool {
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}
