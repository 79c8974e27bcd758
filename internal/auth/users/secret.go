package users

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"sync/atomic"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/wire"
)

// Kind is the format of a user's secret: one of those of pg_authid.rolpassword, or cleartext.
type Kind int

const (
	SCRAM Kind = iota // SCRAM is a SCRAM-SHA-256 verifier.
	MD5
	Plain // Plain is the cleartext password.
)

// Secret is the value against which a user's password is checked, together with the key that a
// successful login has revealed. It is safe for concurrent use.
type Secret struct {
	// NoLogin is set if the user may not log in even with the right password. It is set once, before
	// the Secret is shared.
	NoLogin  bool
	kind     Kind
	text     string                        // text is the secret as it was configured or looked up.
	verifier atomic.Pointer[wire.Verifier] // verifier is set for SCRAM, and for Plain after derive.
	key      atomic.Pointer[[]byte]        // key is the SCRAM client key, once a login has revealed it.

	password string // password is the known password of a SCRAM secret, or "".
	// formerDigests are those with which sessions have logged in while the password was the same, but had another
	// salt or was not known.
	formerDigests []Digest
}

// Digest is a hash that identifies a password.
type Digest = [sha256.Size]byte

// newSecret parses a secret in one of the formats of users_file and pg_authid. For an empty string it
// returns nil, which accepts no password.
func newSecret(text string) *Secret {
	s := &Secret{text: text, kind: Plain}
	v, err := wire.ParseVerifier(text)
	switch {
	case text == "":
		return nil
	case wire.IsMD5Secret(text):
		s.kind = MD5
	case err == nil:
		s.kind = SCRAM
		s.verifier.Store(v)
	}
	return s
}

// SecretOf parses a secret from a configuration file.
func SecretOf(s config.Secret) *Secret { return newSecret(s.Reveal()) }

// mockSecret returns a secret that no password matches. The result depends only on the arguments.
func mockSecret(kind Kind, user string, seed []byte, iterations int) *Secret {
	v := wire.MockVerifier(user, seed, iterations)
	s := &Secret{kind: kind, text: hex.EncodeToString(v.ServerKey)}
	if kind == MD5 {
		s.text = wire.MD5Secret(user, s.text)
	}
	s.verifier.Store(v)
	return s
}

// RememberKey stores the client key with which a client has authenticated.
func (s *Secret) RememberKey(key []byte) {
	if s.kind == SCRAM && s.key.Load() == nil {
		s.key.Store(&key)
	}
}

// keys returns the keys for logging in to a node, if the node's salt and iteration count match the
// verifier of s and the client key is known.
func (s *Secret) keys(salt []byte, iterations int) (k wire.ClientKeys, ok bool) {
	key, v := s.key.Load(), s.verifier.Load()
	if s.kind != SCRAM || key == nil || v.Iterations != iterations || string(v.Salt) != string(salt) {
		return k, false
	}
	return wire.ClientKeys{ClientKey: *key, ServerKey: v.ServerKey}, true
}

// Verifier returns the verifier for a SCRAM exchange. It is nil for MD5, and for Plain until
// Directory.DeriveVerifier has computed it.
func (s *Secret) Verifier() *wire.Verifier { return s.verifier.Load() }

// Password returns the cleartext password. ok is false if s is a hash.
func (s *Secret) Password() (password string, ok bool) {
	switch {
	case s == nil:
		return "", true
	case s.kind != Plain:
		return "", false
	}
	return s.text, true
}

// Kind returns the format of s.
func (s *Secret) Kind() Kind { return s.kind }

// MD5Answer returns the correct response to an MD5 challenge with this salt. s must not be of kind
// SCRAM.
func (s *Secret) MD5Answer(user string, salt []byte) string {
	return wire.MD5Password(user, s.text, salt)
}

// derive computes the verifier of a cleartext password. It runs PBKDF2.
func (s *Secret) derive(iterations int) error {
	if s.kind != Plain || s.verifier.Load() != nil {
		return nil
	}
	v, err := wire.NewVerifier(s.text, iterations)
	if err == nil {
		s.verifier.CompareAndSwap(nil, v)
	}
	return err
}

// Check reports whether a cleartext password matches s. It runs PBKDF2 if s is of kind SCRAM.
func (s *Secret) Check(user, password string) bool {
	switch s.kind {
	case Plain:
		return wire.EqualSecrets(wire.SASLprep(password), wire.SASLprep(s.text))
	case MD5:
		return wire.EqualSecrets(wire.MD5Secret(user, password), s.text)
	}
	key, ok := s.verifier.Load().Check(password)
	if ok {
		s.RememberKey(key)
	}
	return ok
}

// Equal reports whether both secrets exist and stand for the same stored password.
func (s *Secret) Equal(other *Secret) bool { return s != nil && other != nil && s.text == other.text }

// Digest returns what a session that logs in with s remembers of it. It is independent of the salt if the password is known.
func (s *Secret) Digest() Digest { return sha256.Sum256([]byte(cmp.Or(s.password, s.text))) }

// Digests returns every digest that is known to stand for the password of s.
func (s *Secret) Digests() []Digest {
	return append([]Digest{s.Digest(), s.textDigest()}, s.formerDigests...)
}

func (s *Secret) textDigest() Digest { return sha256.Sum256([]byte(s.text)) }
