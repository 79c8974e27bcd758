package auth

import (
	"crypto/tls"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/auth/hba"
	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/config"
)

// Policy holds the settings that decide how clients authenticate.
type Policy struct {
	Auth               config.AuthType
	HBA                *hba.Rules       // HBA is used with config.AuthHBA.
	Ident              *hba.Maps        // Ident may be nil.
	TLS                *certs.ClientTLS // TLS is nil if pgherd offers no encryption.
	AllowPlainPassword bool             // AllowPlainPassword accepts cleartext passwords without TLS.
	VerifiedTTL        time.Duration    // VerifiedTTL is how long a password that a node has accepted admits clients.
}

// Authenticator checks logins against the current Policy. It is safe for concurrent use.
type Authenticator struct {
	policy   atomic.Pointer[Policy]
	users    *users.Directory
	failures throttle
	log      hclog.Logger

	nextSecretRound atomic.Int64 // nextSecretRound is the first round in which WatchSecrets looks anything up.
	roleLookupsFail atomic.Bool  // roleLookupsFail is set once a failure has been logged, until a lookup succeeds.

	verifier      Verifier // verifier is nil in commands that do not connect to the nodes.
	verifications verifications
}

// New returns an Authenticator for the users of a directory.
func New(p Policy, directory *users.Directory, log hclog.Logger) *Authenticator {
	a := &Authenticator{users: directory, log: log}
	a.Reload(p)
	return a
}

// Reload replaces the policy for all later logins.
func (a *Authenticator) Reload(p Policy) { a.policy.Store(&p) }

// Policy returns the current policy.
func (a *Authenticator) Policy() Policy { return *a.policy.Load() }

// Users returns the directory of users and their secrets.
func (a *Authenticator) Users() *users.Directory { return a.users }

// Peer describes the connection of a client.
type Peer struct {
	Addr  netip.AddrPort       // Addr is zero on a Unix-domain socket.
	Local bool                 // Local is set on a Unix-domain socket.
	UID   int                  // UID is the system user of a local client, or -1 if that is unknown.
	TLS   *tls.ConnectionState // TLS is nil without encryption.
}

// PeerAt returns the Peer of a TCP client with the given host:port.
func PeerAt(address string) Peer {
	addr, _ := netip.ParseAddrPort(address) // An invalid address matches no network of the HBA file.
	return Peer{Addr: addr, UID: -1}
}

// host returns the client's address as PostgreSQL prints it.
func (p Peer) host() string {
	if !p.Addr.IsValid() {
		return "[local]"
	}
	return p.Addr.Addr().Unmap().String()
}

// Request says which user wants to log in, and to what.
type Request struct {
	User, Database string

	// ToDatabase is set if the login leads to Database on the nodes, and not to the console or the WAL. Only
	// such a login may be admitted by a secret that was found in Database.
	ToDatabase bool

	// Console is set for the console and the web page. While no node answers, they accept the last known password.
	Console bool

	// Replication is set for physical replication, which only "replication" lines of the HBA file match.
	Replication bool

	// SkipRoleLookup is set if the login must not depend on the nodes. NOLOGIN and VALID UNTIL then do not apply.
	SkipRoleLookup bool

	// Pooled is set if the client will use pooled server connections. Such logins are frequent, so a secret
	// from auth.query is reused for auth.query_ttl unless the role is seen to change.
	Pooled bool

	// Forced is set if those server connections belong to another user, so that no node checks the client's role.
	Forced bool

	// Unchanged, if set, reports whether the caller has just seen that the role is as it was at an earlier login.
	// That saves a lookup.
	Unchanged func() bool

	// Deadline is how long the login waits for a node that can answer its lookups. If it is zero, each lookup is
	// tried once.
	Deadline time.Time

	// BeginWait, if set, is called when the login begins to wait for a node.
	BeginWait func() (end func())

	// Password is the user's password if the users file does not list the user.
	Password config.Secret

	// WhileWaiting, if set, is called while the client computes its SCRAM proof.
	WhileWaiting func()
}
