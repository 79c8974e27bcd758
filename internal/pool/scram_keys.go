package pool

import (
	"crypto/sha256"
	"errors"
	"sync"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// loginFailed returns an authentication error, which does not suggest that the node is down.
func loginFailed(format string, args ...any) *wire.Error {
	return wire.Fatalf(sqlstate.InvalidPassword, format, args...)
}

// noKeyError is a login that pgherd could not even try. Any client's next login may bring the key.
type noKeyError struct{ error }

func (e noKeyError) Unwrap() error { return e.error }

// LacksKey reports whether a login has failed because pgherd has no SCRAM key for the node's salt.
func LacksKey(err error) bool {
	_, lacks := errors.AsType[noKeyError](err)
	return lacks
}

// isPrivateLink reports whether l is safe from eavesdropping: it uses TLS or a Unix-domain socket.
func isPrivateLink(l *link) bool { return l.tls != nil || l.socket.RemoteAddr().Network() == "unix" }

// deriver returns the SCRAM keys for the salt and iteration count that the node has sent.
type deriver = func(salt []byte, iterations int) (wire.ClientKeys, error)

// scramKeys returns a deriver that uses the cleartext password if it is known, and otherwise the keys
// learned from the client's own SCRAM login.
func (h *handshake) scramKeys(secret string, ok bool) deriver {
	return func(salt []byte, n int) (wire.ClientKeys, error) {
		if ok && !wire.IsMD5Secret(secret) {
			return h.keyCache.keys(h.key.User, secret, salt, n)
		}
		if keys, ok := h.secrets.KeysFor(h.secretsDatabase(), h.key.User, salt, n); ok {
			return keys, nil
		}
		e := loginFailed("the node requires SCRAM authentication, but pgherd has no password or matching "+
			"SCRAM key for user %q", h.key.User).
			WithHint("A SCRAM secret in auth.users_file must be identical to the node's (pg_authid.rolpassword), and the user " +
				"must have logged in with SCRAM since pgherd started.")
		return wire.ClientKeys{}, noKeyError{e}
	}
}

// keyCache caches derived SCRAM keys. PBKDF2 takes milliseconds, and all logins of one user to one node
// need the same keys.
type keyCache struct {
	mu     sync.Mutex // mu guards keysOf.
	keysOf map[keySource]wire.ClientKeys
}

type keySource struct {
	user       string
	digest     [sha256.Size]byte // digest stands for the password and the salt, because the cache outlives the password.
	iterations int
}

const maxKeys = 10000

func (c *keyCache) keys(user, secret string, salt []byte, iterations int) (wire.ClientKeys, error) {
	source := keySource{user, sha256.Sum256([]byte(secret + "\x00" + string(salt))), iterations}
	c.mu.Lock()
	k, ok := c.keysOf[source]
	c.mu.Unlock()
	if ok {
		return k, nil
	}
	k, err := wire.DeriveKeys(secret, salt, iterations)
	if err != nil {
		return k, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.keysOf == nil || len(c.keysOf) >= maxKeys {
		c.keysOf = map[keySource]wire.ClientKeys{}
	}
	c.keysOf[source] = k
	return k, nil
}
