package wire

import (
	"bytes"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// ScramSHA256 is the mechanism's name (RFC 7677).
const ScramSHA256 = "SCRAM-SHA-256"

// maxIterations is how many rounds of PBKDF2 a server may ask for.
const maxIterations = 10_000_000

// ErrScram is returned when a peer fails to prove that it knows the password. It gives no details,
// because it may be sent to the peer.
var ErrScram = errors.New("SCRAM authentication failed")

var base64std = base64.StdEncoding.Strict()

// Verifier is what a server stores instead of a password. pg_authid writes it as
// SCRAM-SHA-256$iterations:salt$StoredKey:ServerKey.
type Verifier struct {
	Salt       []byte
	Iterations int
	StoredKey  []byte
	ServerKey  []byte
}

// ClientKeys are what a client needs instead of the password, for one salt and
// iteration count.
type ClientKeys struct{ ClientKey, ServerKey []byte }

// DeriveKeys derives the client's keys from a password. It runs PBKDF2, which takes milliseconds of CPU
// time, so do not call it on an event loop.
func DeriveKeys(password string, salt []byte, iterations int) (ClientKeys, error) {
	salted, err := pbkdf2.Key(sha256.New, SASLprep(password), salt, iterations, sha256.Size)
	if err != nil {
		return ClientKeys{}, fmt.Errorf("derive SCRAM keys: %w", err)
	}
	return ClientKeys{mac(salted, "Client Key"), mac(salted, "Server Key")}, nil
}

// NewVerifier makes a verifier with a random salt. It runs PBKDF2.
func NewVerifier(password string, iterations int) (*Verifier, error) {
	salt := make([]byte, 16)
	_, _ = rand.Read(salt) // never fails
	keys, err := DeriveKeys(password, salt, iterations)
	if err != nil {
		return nil, err
	}
	stored := sha256.Sum256(keys.ClientKey)
	return &Verifier{salt, iterations, stored[:], keys.ServerKey}, nil
}

// MockVerifier returns a verifier for an unknown user. No password satisfies it, and it is the same for
// the same user and seed, so that a client cannot find out which users exist.
func MockVerifier(user string, seed []byte, iterations int) *Verifier {
	return &Verifier{Salt: mac(seed, user)[:16], Iterations: iterations, StoredKey: nil, ServerKey: mac(seed, "server"+user)}
}

// ParseVerifier parses a SCRAM secret in the format of pg_authid.
func ParseVerifier(s string) (*Verifier, error) {
	rest, ok := strings.CutPrefix(s, ScramSHA256+"$")
	head, keys, ok2 := strings.Cut(rest, "$")
	count, salt, ok3 := strings.Cut(head, ":")
	stored, server, ok4 := strings.Cut(keys, ":")
	if !ok || !ok2 || !ok3 || !ok4 {
		return nil, errors.New("malformed SCRAM secret")
	}
	v := &Verifier{}
	var errs [4]error
	v.Iterations, errs[0] = strconv.Atoi(count)
	v.Salt, errs[1] = base64std.DecodeString(salt)
	v.StoredKey, errs[2] = base64std.DecodeString(stored)
	v.ServerKey, errs[3] = base64std.DecodeString(server)
	if errors.Join(errs[:]...) != nil || v.Iterations < 1 || len(v.StoredKey) != sha256.Size || len(v.ServerKey) != sha256.Size {
		return nil, errors.New("malformed SCRAM secret")
	}
	return v, nil
}

// ServerExchange is the server's side of one SCRAM authentication. Call Bind (over TLS only), Choose,
// First and Final, in that order.
type ServerExchange struct {
	verifier *Verifier
	endPoint []byte // channel binding data, nil without TLS
	bound    bool   // the client has chosen SCRAM-SHA-256-PLUS
	bare     []byte // client-first-message-bare
	first    []byte // server-first-message
	gs2      []byte
	nonce    []byte
}

// NewServerExchange starts a login against v.
func NewServerExchange(v *Verifier) *ServerExchange { return &ServerExchange{verifier: v} }

// First answers client-first-message.
func (e *ServerExchange) First(msg []byte) ([]byte, error) {
	parts := bytes.SplitN(msg, []byte(","), 3)
	if len(parts) != 3 {
		return nil, Violation("malformed SCRAM message")
	}
	if err := e.checkFlag(string(parts[0])); err != nil {
		return nil, err
	}
	e.gs2 = bytes.Clone(msg[:len(parts[0])+len(parts[1])+2])
	e.bare = bytes.Clone(parts[2])
	nonce, ok := attribute(e.bare, 'r')
	if !ok || len(nonce) == 0 {
		return nil, Violation("SCRAM message without a nonce")
	}
	e.nonce = append(bytes.Clone(nonce), randomNonce()...)
	e.first = fmt.Appendf(nil, "r=%s,s=%s,i=%d", e.nonce, base64std.EncodeToString(e.verifier.Salt), e.verifier.Iterations)
	return e.first, nil
}

// Final checks client-final-message and returns server-final-message together
// with the client's key, which can log in to a server with the same verifier.
func (e *ServerExchange) Final(msg []byte) (reply, clientKey []byte, err error) {
	at := bytes.LastIndex(msg, []byte(",p="))
	if at < 0 {
		return nil, nil, Violation("SCRAM message without a proof")
	}
	binding, ok := attribute(msg[:at], 'c')
	nonce, ok2 := attribute(msg[:at], 'r')
	proof, err := base64std.DecodeString(string(msg[at+3:]))
	if !ok || !ok2 || err != nil || len(proof) != sha256.Size {
		return nil, nil, Violation("malformed SCRAM message")
	}
	if string(binding) != base64std.EncodeToString(e.binding()) || !bytes.Equal(nonce, e.nonce) {
		return nil, nil, ErrScram
	}
	auth := bytes.Join([][]byte{e.bare, e.first, msg[:at]}, []byte(","))
	clientKey = xor(proof, mac(e.verifier.StoredKey, auth))
	stored := sha256.Sum256(clientKey)
	if subtle.ConstantTimeCompare(stored[:], e.verifier.StoredKey) != 1 {
		return nil, nil, ErrScram
	}
	return []byte("v=" + base64std.EncodeToString(mac(e.verifier.ServerKey, auth))), clientKey, nil
}

// ClientExchange is the client's side of one SCRAM authentication. Call Bind (over TLS only), Choose,
// First, Final and Verify, in that order.
type ClientExchange struct {
	derive   func(salt []byte, iterations int) (ClientKeys, error)
	endPoint []byte // channel binding data, nil without TLS
	bound    bool   // SCRAM-SHA-256-PLUS was chosen
	bare     []byte
	nonce    []byte
	auth     []byte
	keys     ClientKeys
}

// NewClientExchange starts a login whose keys come from derive.
func NewClientExchange(derive func(salt []byte, iterations int) (ClientKeys, error)) *ClientExchange {
	return &ClientExchange{derive: derive}
}

// First returns client-first-message. It omits the user name, which PostgreSQL ignores.
func (e *ClientExchange) First() []byte {
	e.nonce = randomNonce()
	e.bare = append([]byte("n=,r="), e.nonce...)
	return append(e.gs2(), e.bare...)
}

// Final answers server-first-message.
func (e *ClientExchange) Final(msg []byte) ([]byte, error) {
	nonce, hasNonce := attribute(msg, 'r')
	salt64, hasSalt := attribute(msg, 's')
	count, hasCount := attribute(msg, 'i')
	salt, err := base64std.DecodeString(string(salt64))
	iterations, countErr := strconv.Atoi(string(count))
	validCount := hasCount && countErr == nil && iterations >= 1 && iterations <= maxIterations
	if !hasNonce || !hasSalt || err != nil || !validCount {
		return nil, Violation("malformed SCRAM message from the server")
	}
	if !bytes.HasPrefix(nonce, e.nonce) || len(nonce) == len(e.nonce) {
		return nil, Violation("invalid SCRAM nonce from the server")
	}
	if e.keys, err = e.derive(salt, iterations); err != nil {
		return nil, err
	}
	final := fmt.Appendf(nil, "c=%s,r=%s", base64std.EncodeToString(e.binding()), nonce)
	e.auth = bytes.Join([][]byte{e.bare, msg, final}, []byte(","))
	stored := sha256.Sum256(e.keys.ClientKey)
	proof := xor(e.keys.ClientKey, mac(stored[:], e.auth))
	return append(final, ",p="+base64std.EncodeToString(proof)...), nil
}

// Verify checks server-final-message, which proves that the server knows the password too.
func (e *ClientExchange) Verify(msg []byte) error {
	sig64, ok := attribute(msg, 'v')
	sig, err := base64std.DecodeString(string(sig64))
	if !ok || err != nil || e.auth == nil || subtle.ConstantTimeCompare(sig, mac(e.keys.ServerKey, e.auth)) != 1 {
		return ErrScram
	}
	return nil
}

// attribute finds the value of one SCRAM attribute.
func attribute(msg []byte, name byte) ([]byte, bool) {
	for part := range bytes.SplitSeq(msg, []byte(",")) {
		if len(part) >= 2 && part[0] == name && part[1] == '=' {
			return part[2:], true
		}
	}
	return nil, false
}

func mac[S string | []byte](key []byte, data S) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(data))
	return h.Sum(nil)
}

func xor(a, b []byte) []byte {
	out := make([]byte, len(a))
	subtle.XORBytes(out, a, b)
	return out
}

func randomNonce() []byte {
	raw := make([]byte, 18)
	_, _ = rand.Read(raw) // never fails
	return []byte(base64std.EncodeToString(raw))
}
