package authfiles

import (
	"context"
	"encoding/base64"
	"fmt"
	"sync"

	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
)

// monitorFallback is a users.Lookup that keeps the console usable in an outage. While no node is in service, it answers
// for the monitor role with the password from the configuration. At all other times the nodes decide, even if a lookup
// fails, so that overloading the lookups cannot revive a password that the role no longer has.
type monitorFallback struct {
	users.Lookup
	monitor    cluster.Credentials // monitor must not get its password from a command, because a token is valid for one node.
	topology   *cluster.Topology
	iterations int

	mu       sync.Mutex // mu guards password and verifier.
	password string     // password is the one in the last answer, or "" if the fallback has never answered.
	verifier string     // verifier is the SCRAM secret of password, in the format of pg_authid.
}

// Secret implements users.Lookup.
func (m *monitorFallback) Secret(ctx context.Context, scope users.Scope, user string) (users.LookupResult, error) {
	found, err := m.Lookup.Secret(ctx, scope, user)
	if user != m.monitor.User || scope != (users.Scope{}) || !users.Unavailable(err) || len(m.topology.Current().PrimaryFirst()) > 0 {
		return found, err
	}
	password := m.monitor.PasswordFor(cluster.Node{}) // A file has one password for all hosts.
	if password == "" {
		return found, err
	}
	verifier, err := m.verifierOf(password)
	return users.LookupResult{Secret: verifier}, err
}

// verifierOf runs PBKDF2 once for each password. With the password itself as the secret, auth.type: md5 would not use SCRAM.
func (m *monitorFallback) verifierOf(password string) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if password != m.password {
		v, err := wire.NewVerifier(password, m.iterations)
		if err != nil {
			return "", err
		}
		encode := base64.StdEncoding.EncodeToString
		m.password = password
		m.verifier = fmt.Sprintf("%s$%d:%s$%s:%s", wire.ScramSHA256, v.Iterations, encode(v.Salt), encode(v.StoredKey), encode(v.ServerKey))
	}
	return m.verifier, nil
}

// addPassword adds the password in the last answer to a source. The role's secret has another salt than that answer, so
// the monitor role's sessions would otherwise end when the nodes return.
func (m *monitorFallback) addPassword(source users.PasswordSource) users.PasswordSource {
	return func(user string) []string {
		passwords := source(user)
		m.mu.Lock()
		defer m.mu.Unlock()
		if user == m.monitor.User && m.password != "" {
			passwords = append(passwords, m.password)
		}
		return passwords
	}
}
