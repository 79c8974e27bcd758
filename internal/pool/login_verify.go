package pool

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// verifyTimeout is how long a node may take to check a password before the next node is asked.
const verifyTimeout = 5 * time.Second

// Verifier implements auth.Verifier with connections that no pool counts or keeps.
type Verifier struct {
	Pools    *Pools
	Topology *cluster.Topology
	Database string // Database is the one on the nodes for clients that ask for none.
}

// afterPasswordError is a login that has failed after the node accepted the password.
type afterPasswordError struct{ error }

func (e *afterPasswordError) Unwrap() error { return e.error }

// noNodeError says why no node could be asked. Like an unreachable node, that may pass.
type noNodeError string

func (e noNodeError) Error() string     { return string(e) }
func (e noNodeError) Unreachable() bool { return true }

// Verify asks the primary, and the standbys only if it gives no answer about the password.
func (v Verifier) Verify(ctx context.Context, database, user, password string) error {
	options := LoginOptions{Database: v.Database, Password: password, verifying: true}
	if database != "" {
		options.Database = cmp.Or(v.Pools.config().limitsOf(Key{Database: database, User: user}).Login.Database, database)
	}
	var err error = noNodeError("no node is in service")
	for _, n := range v.Topology.Current().PrimaryFirst() {
		var answered bool
		answered, err = v.ask(ctx, Key{Node: n.ID, Database: database, User: user}, options)
		if answered {
			break
		}
	}
	if err == nil && database != "" {
		v.Pools.clearRejections(database, user)
	}
	return err
}

// ask logs in to one node. answered is false if the outcome says nothing about the password.
func (v Verifier) ask(ctx context.Context, k Key, options LoginOptions) (answered bool, err error) {
	if int(k.Node) >= len(v.Pools.config().Nodes) {
		return false, noNodeError("the node is still being added")
	}
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	h, err := v.Pools.dialAndLogin(ctx, k, options)
	if err == nil {
		_ = h.send(wire.AppendFrame(nil, wire.Terminate, "")) // This only keeps the server's log clean.
		_ = h.conn.socket.Close()
		return true, nil
	}
	serverErr, ok := errors.AsType[*wire.Error](err)
	switch {
	case !ok:
		return false, err
	case strings.HasPrefix(serverErr.Code, "28"):
		return true, err
	case !errors.As(err, new(*afterPasswordError)):
		return false, err
	case serverErr.Code == sqlstate.InvalidCatalogName && k.Database != "":
		return true, err
	}
	// These errors follow the check of the role. They concern the database or a connection limit, so the
	// pool's own login reports them if they apply to it.
	switch serverErr.Code {
	case sqlstate.InvalidCatalogName, sqlstate.InsufficientPrivilege, sqlstate.TooManyConnections, sqlstate.NotInPrerequisiteState:
		return true, nil
	}
	return false, err
}

// clearRejections lets an account's pools log in again at once, because they may have a new password.
func (p *Pools) clearRejections(database, user string) {
	for _, pool := range p.ofDatabase(database) {
		if pool.key.User == user {
			pool.mu.Lock()
			pool.rejection = rejection{}
			pool.mu.Unlock()
		}
	}
}

// loginFromSource logs in with the password from options.Source. If the node refuses that password, it
// tries once more with a renewed one. A failing source never suggests that the node is down.
func (p *Pools) loginFromSource(ctx context.Context, k Key, options LoginOptions) (*handshake, error) {
	n := p.config().Nodes[k.Node]
	var failure error
	options.Password, failure = options.Source.Await(ctx, n.Host, n.Port, k.User)
	if options.Password == "" {
		return nil, &DialError{k.Node, n.Address(), loginFailed("pgherd has no password for user %q: %v", k.User, failure).
			WithHint("See the pgherd log for the reason.")}
	}
	h, err := p.tryEncryptions(ctx, k, options)
	if !cluster.IsLoginRefusal(err) {
		return h, err
	}
	options.Source.Refused(n.Host, n.Port, k.User)
	renewed, _ := options.Source.Await(ctx, n.Host, n.Port, k.User) // The source has logged a failure.
	if renewed == options.Password || ctx.Err() != nil {
		return nil, err
	}
	options.Password = renewed
	return p.tryEncryptions(ctx, k, options)
}
