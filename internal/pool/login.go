package pool

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/wire"
)

// Secrets provides the credentials with which users log in to the nodes.
type Secrets interface {
	// SecretFor returns the user's password, in cleartext or in pg_authid's MD5 form. database is named as
	// in Key, or is "" for physical replication. It may block.
	SecretFor(database, user string) (secret string, ok bool)
	// KeysFor returns the SCRAM keys for the given salt and iteration count, for a user whose
	// password is not known.
	KeysFor(database, user string, salt []byte, iterations int) (wire.ClientKeys, bool)
}

// DialError reports a failure to connect or log in to a node. It may wrap a *wire.Error that the node
// sent.
type DialError struct {
	Node    cluster.NodeID
	Address string
	Err     error
}

func (e *DialError) Error() string {
	return fmt.Sprintf("could not connect to node %d (%s): %v", e.Node, e.Address, e.Err)
}

func (e *DialError) Unwrap() error { return e.Err }

// isUnreachable reports whether err indicates that the node is unavailable, as opposed to a problem
// with the user, the database or the connection settings.
func isUnreachable(err error) bool {
	var serverErr *wire.Error
	if errors.As(err, new(*encryptionError)) {
		return false
	}
	return !errors.As(err, &serverErr) || (len(serverErr.Code) == 5 && serverErr.Code[:3] == "57P")
}

// Unreachable reports whether the node itself was unavailable, so that another node or a later attempt
// may succeed.
func (e *DialError) Unreachable() bool { return isUnreachable(e.Err) }

const (
	maxLoginFrame     = 64 << 10
	maxParameters     = 1000      // maxParameters is the number of parameters that a node may report.
	maxParameterBytes = 256 << 10 // maxParameterBytes limits their total size after the login.
)

// loginResult is a connection that has reached ReadyForQuery.
type loginResult struct {
	link            *link
	fd              int
	pid             uint32
	cancelKey       []byte
	params          map[string]string
	roleDefaults    Settings
	connectSettings Settings // connectSettings were set by connect_query and login event triggers.

	started     cluster.ServerStart
	databaseOID uint32 // databaseOID is 0 if the user may not read pg_database.
}

func (r *loginResult) close() { unix.Close(r.fd) }

// A backend keeps its slot until it has exited, which can take long on a busy or distant node. The pauses between
// the logins that wait for such a slot double from firstExitDelay to lastExitDelay.
const firstExitDelay, lastExitDelay = 50 * time.Millisecond, 800 * time.Millisecond

// leavesTimeToLogIn reports whether a login can follow a pause. One that timed out would make the node suspect.
func leavesTimeToLogIn(ctx context.Context, pause time.Duration) bool {
	deadline, limited := ctx.Deadline()
	return !limited || time.Until(deadline) > 2*pause
}

// login opens a connection for a pool. If the node has no free connection slot, login closes idle
// connections that compete for the slots and retries.
func (p *Pools) login(ctx context.Context, k Key) (_ *loginResult, err error) {
	defer func() { p.dials.note(k, err) }()
	options := p.config().limitsOf(k).Login
	h, err := p.dialAndLogin(ctx, k, options)
	var pause time.Duration // pause stays 0 until a connection has been closed.
	for blocks := slotCompetitors(k, err); blocks != nil; blocks = slotCompetitors(k, err) {
		p.nodeFullAt[k.Node].Store(max(p.ticks.Load(), 1))
		pause *= 2
		if p.evictIdle(blocks) || p.evictElsewhere(ctx, k, err) {
			pause = firstExitDelay
		}
		if pause == 0 || pause > lastExitDelay || !leavesTimeToLogIn(ctx, pause) || !sleep.For(ctx, pause) {
			break
		}
		h, err = p.dialAndLogin(ctx, k, options)
	}
	if err != nil {
		return nil, err
	}
	defer h.conn.socket.Close()
	err = h.queryRoleDefaults()
	if err == nil && h.result.started.Differs(p.observer.Started(k.Node)) {
		err = cluster.ErrOtherServer
	}
	if err != nil {
		return nil, &DialError{k.Node, p.config().Nodes[k.Node].Address(), err}
	}
	if h.result.fd, err = reactor.Descriptor(h.conn.socket); err != nil {
		return nil, &DialError{k.Node, p.config().Nodes[k.Node].Address(), err}
	}
	return &h.result, nil
}

// dialAndLogin connects and logs in. Any error is a *DialError. The caller must close the socket.
func (p *Pools) dialAndLogin(ctx context.Context, k Key, options LoginOptions) (*handshake, error) {
	if options.Source != nil {
		return p.loginFromSource(ctx, k, options)
	}
	return p.tryEncryptions(ctx, k, options)
}

// tryEncryptions logs in with each kind of encryption that the node's sslmode allows, until one works.
func (p *Pools) tryEncryptions(ctx context.Context, k Key, options LoginOptions) (*handshake, error) {
	var err error
	for _, e := range p.encryptionAttempts(k.Node) {
		var h *handshake
		if h, err = p.attemptLogin(ctx, k, options, e); err == nil {
			return h, nil
		}
		if !mayRetryOtherEncryption(err) {
			break
		}
	}
	return nil, &DialError{k.Node, p.config().Nodes[k.Node].Address(), err}
}

func (p *Pools) attemptLogin(ctx context.Context, k Key, options LoginOptions, e encryption) (*handshake, error) {
	conn, release, err := p.dial(ctx, k.Node, e)
	if err != nil {
		return nil, err
	}
	defer release()
	h := &handshake{key: k, options: options, conn: conn, in: bufio.NewReader(conn), secrets: p.secrets, keyCache: &p.keyCache,
		allowPlain: p.config().AllowPlainPassword, result: loginResult{link: conn, params: map[string]string{}}}
	if err := h.run(); err != nil {
		conn.socket.Close()
		if options.verifying && h.authenticated {
			return nil, &afterPasswordError{err}
		}
		return nil, classifyTLSError(err) // TLS 1.3 rejects a client certificate only after the handshake.
	}
	return h, nil
}

// handshake is a login in progress. It uses blocking I/O.
type handshake struct {
	key           Key
	options       LoginOptions
	conn          *link
	in            *bufio.Reader
	secrets       Secrets
	keyCache      *keyCache
	scram         *wire.ClientExchange
	scramVerified bool // scramVerified is set once the node's SCRAM signature has been verified.
	sentPassword  bool // sentPassword is set once the node has asked for the password.
	authenticated bool // authenticated is set once the node has sent AuthenticationOk.
	result        loginResult

	allowPlain bool // allowPlain permits sending a cleartext password without TLS.
}

func (h *handshake) run() error {
	params := append([]string{"user", h.key.User, "database", cmp.Or(h.options.Database, h.key.Database)}, h.options.Params...)
	if err := h.send(wire.AppendStartup(nil, params...)); err != nil {
		return err
	}
	if err := h.readUntilReady(); err != nil {
		return err
	}
	if h.options.Query != "" {
		if err := h.query(h.options.Query, func([]byte) {}); err != nil {
			return fmt.Errorf("connect_query: %w", err)
		}
	}
	return h.drainBuffered()
}

// drainBuffered handles asynchronous messages that have already arrived after ReadyForQuery: a
// parameter, a notice or a fatal error. See "Asynchronous Operations" in the protocol documentation.
func (h *handshake) drainBuffered() error {
	for h.in.Buffered() > 0 {
		typ, body, err := readFrame(h.in)
		if err != nil {
			return err
		}
		if typ == wire.Authentication || typ == wire.BackendKeyData {
			return wire.Violation("unexpected message %q after ReadyForQuery", typ)
		}
		if err := h.handle(typ, body); err != nil {
			return err
		}
	}
	return nil
}

func (h *handshake) readUntilReady() error {
	for {
		typ, body, err := readFrame(h.in)
		if err != nil {
			return err
		}
		if typ == wire.ReadyForQuery {
			return h.checkReady(body)
		}
		if err := h.handle(typ, body); err != nil {
			return err
		}
	}
}

// checkReady validates the ReadyForQuery that ends a login.
func (h *handshake) checkReady(body []byte) error {
	switch {
	case !h.authenticated:
		return wire.Violation("ReadyForQuery without authentication")
	case string(body) != string(rune(wire.TxIdle)):
		return wire.Violation("unexpected transaction status %q after login", body)
	}
	return nil
}

// query runs a simple query, such as connect_query, which must not leave a transaction open. It calls
// row with the body of each DataRow.
func (h *handshake) query(sql string, row func(body []byte)) error {
	if err := h.send(wire.AppendQuery(nil, sql)); err != nil {
		return err
	}
	var queryErr error
	for {
		typ, body, err := readFrame(h.in)
		if err != nil {
			return cmp.Or(queryErr, err)
		}
		switch typ {
		case wire.ReadyForQuery:
			if queryErr == nil && string(body) != string(rune(wire.TxIdle)) {
				return errors.New("the query left a transaction open")
			}
			return queryErr
		case wire.DataRow:
			if len(body) >= 2 {
				row(body)
			}
		case wire.ErrorResponse:
			queryErr = wire.ParseError(body)
		case wire.ParameterStatus:
			if err := h.handle(typ, body); err != nil {
				return err
			}
		case wire.CopyInResponse, wire.CopyBothResponse:
			return errors.New("the query must not be a COPY")
		}
	}
}

func (h *handshake) send(b []byte) error {
	_, err := h.conn.Write(b)
	return err
}

func readFrame(r io.Reader) (byte, []byte, error) {
	var head [wire.HeaderLen]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	typ, size := wire.Peek(head[:])
	if size < 0 || size > maxLoginFrame {
		return 0, nil, wire.Violation("invalid length of message %q during login: %d bytes", typ, size)
	}
	body := make([]byte, size-wire.HeaderLen)
	_, err := io.ReadFull(r, body)
	return typ, body, err
}

func (h *handshake) handle(typ byte, body []byte) error {
	switch typ {
	case wire.Authentication:
		return h.authenticate(body)
	case wire.ErrorResponse:
		return wire.ParseError(body)
	case wire.ParameterStatus:
		name, value, ok := wire.ParseParameterStatus(body)
		if !ok || len(h.result.params) >= maxParameters {
			return errParameters
		}
		h.result.params[name] = value
	case wire.BackendKeyData:
		if len(body) < 8 || len(body) > 4+256 {
			return wire.Violation("invalid BackendKeyData length: %d bytes", len(body))
		}
		h.result.pid, h.result.cancelKey = binary.BigEndian.Uint32(body), body[4:]
	case wire.NoticeResponse:
	default:
		return wire.Violation("unexpected message %q during login", typ)
	}
	return nil
}

// authenticate handles one Authentication message from the node.
func (h *handshake) authenticate(body []byte) error {
	code, data, err := wire.ParseAuth(body)
	switch {
	case err != nil:
		return err
	case h.authenticated:
		return wire.Violation("authentication request after authentication")
	case code == wire.AuthOK && h.scram != nil && !h.scramVerified:
		return h.serverProofError()
	case code == wire.AuthOK && h.options.verifying && !h.sentPassword:
		return loginFailed("the node did not ask for the password of user %q, so it cannot verify it; use a password "+
			"method for pgherd's address in the node's pg_hba.conf", h.key.User)
	case code == wire.AuthOK:
		h.authenticated = true
		return nil
	}
	switch code {
	case wire.AuthSASLContinue:
		return h.continueSCRAM(data)
	case wire.AuthSASLFinal:
		if h.scram == nil {
			return wire.Violation("SASL message out of order")
		}
		if h.scram.Verify(data) != nil {
			return h.serverProofError()
		}
		h.scramVerified = true
		return nil
	}
	h.sentPassword = true
	return h.sendCredentials(code, data)
}

// sendCredentials answers the authentication request code: SASL, MD5 (data is the salt) or cleartext
// password.
func (h *handshake) sendCredentials(code uint32, data []byte) error {
	secret, ok := h.options.Password, h.options.Password != ""
	if !ok {
		secret, ok = h.secrets.SecretFor(h.secretsDatabase(), h.key.User)
	}
	switch {
	case code == wire.AuthSASL:
		return h.startSCRAM(h.scramKeys(secret, ok), data)
	case code == wire.AuthMD5 && len(data) != 4:
		return wire.Violation("invalid md5 salt length: %d bytes", len(data))
	case code == wire.AuthMD5 && ok:
		return h.send(wire.AppendFrame(nil, wire.Password, wire.MD5Password(h.key.User, secret, data)+"\x00"))
	case code == wire.AuthCleartext && !h.allowPlain && !isPrivateLink(h.conn):
		return loginFailed("the node requested a cleartext password on a connection without TLS").
			WithHint("Change the method in the node's pg_hba.conf to scram-sha-256, use TLS, or set auth.allow_plain_password.")
	case code == wire.AuthCleartext && ok && !wire.IsMD5Secret(secret):
		return h.send(wire.AppendFrame(nil, wire.Password, secret+"\x00"))
	case code == wire.AuthMD5, code == wire.AuthCleartext:
		return loginFailed("the node requested a password for user %q, but pgherd has none in a usable form", h.key.User).
			WithHint("Add the password to auth.users_file, or change the method in the node's pg_hba.conf to scram-sha-256.")
	}
	return loginFailed("the node requested an unsupported authentication method (%d)", code)
}

// secretsDatabase returns the database whose secrets apply. Physical replication connects to none.
func (h *handshake) secretsDatabase() string {
	startup := wire.Startup{Params: map[string]string{}}
	for pair := range slices.Chunk(h.options.Params, 2) {
		startup.Params[pair[0]] = pair[1]
	}
	if kind, _ := startup.Replication(); kind == wire.Physical { // The client's login has checked the value.
		return ""
	}
	return h.key.Database
}

// serverProofError returns the error for a node that started SCRAM but did not prove that it knows the
// password. SCRAM requires that proof from both sides.
func (h *handshake) serverProofError() error {
	return loginFailed("the node did not prove that it knows the password of user %q", h.key.User)
}

// startSCRAM starts a SCRAM exchange if the node offers a supported mechanism. It uses channel binding
// if the node has a certificate.
func (h *handshake) startSCRAM(keys deriver, mechanisms []byte) error {
	h.scram = wire.NewClientExchange(keys)
	h.scram.Bind(h.conn.channelBindingData())
	mechanism := h.scram.Choose(mechanisms)
	if mechanism == "" {
		return loginFailed("the node offers no supported SASL mechanism")
	}
	return h.send(wire.AppendSASLInitial(nil, mechanism, h.scram.First()))
}

func (h *handshake) continueSCRAM(data []byte) error {
	if h.scram == nil {
		return wire.Violation("SASL message out of order")
	}
	final, err := h.scram.Final(data)
	if err != nil {
		return err
	}
	return h.send(wire.AppendFrame(nil, wire.Password, final))
}
