package admin

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// phase says what a session does with the next message.
type phase int

const (
	phaseReady    phase = iota
	phaseSkipping       // phaseSkipping ignores all messages up to Sync, after an error in the extended protocol.
)

// session is the state of one console client. It belongs to the goroutine that runs Serve.
type session struct {
	user         string
	startup      Session
	selected     *Console         // selected is the console of the cluster that pgherd.cluster names.
	privilege    func() privilege // privilege returns the user's current privilege, which RELOAD can change.
	account      *livesql.Account
	parser       parser // parser has the console's commands and those that act on this session.
	log          hclog.Logger
	events       *cluster.Events
	guestLimiter guestLimiter
	in           *inbox
	out          *outbox
	cancels      <-chan struct{}
	shutdown     <-chan struct{}
	replaced     <-chan struct{} // replaced is closed when a takeover ends the session. It may be nil.

	env            livesql.Env
	parameters     parameterValues
	hasSetKey      bool // hasSetKey is set once the client has sent SET or RESET for a configuration key.
	moreStatements bool // moreStatements is set while a Query runs any statement but its last.

	phase      phase
	tx         byte     // tx is the transaction status for ReadyForQuery: 'I' or 'T'.
	ranInBlock []string // ranInBlock names the commands with an effect since a transaction last began or ended.
	statements map[string]*prepared
	portals    map[string]*portal
}

func newSession(c *Console, s Session, in *inbox, shutdown <-chan struct{}) *session {
	sess := &session{
		user: s.User, startup: s, privilege: func() privilege { return c.privilegeOf(s.User) }, guestLimiter: c.guestLimiter,
		in: in, out: &outbox{w: timedWriter{s.Conn, shutdown}}, cancels: s.Cancels, shutdown: shutdown,
		parameters: parameterValues{map[string]string{}, map[string]string{}, map[string]string{}},
		tx:         'I', statements: map[string]*prepared{}, portals: map[string]*portal{},
	}
	if !s.singleQuery {
		sess.replaced = c.deps.takeover.replaced
	}
	if s.ForceAdmin {
		sess.privilege = func() privilege { return privilegeAdmin }
	}
	sess.account = c.memory.NewAccount()
	if sess.privilege() == privilegeNone {
		sess.account = c.guestMemory.NewAccount()
	}
	sess.env = c.env(s, sess.account)
	sess.env.SetConfig = sess.setConfig
	sess.selectCluster(c)
	sess.applyOptions(s.Options)
	return sess
}

// loop answers messages until the session ends.
func (s *session) loop(ctx context.Context) error {
	for {
		m, err := s.next()
		if err == nil {
			err = s.handle(ctx, m)
			s.recountMemory()
		}
		if err != nil {
			return s.terminate(err)
		}
	}
}

// next waits for a message. Shutdown takes priority over messages. Cancel requests are discarded,
// because no command is running.
func (s *session) next() (pgproto3.FrontendMessage, error) {
	idle, replaced := s.portalDeadline(), s.replaced
	var graceOver <-chan time.Time
	for {
		select {
		case <-s.shutdown:
			return nil, errShutdown
		default:
		}
		select {
		case <-s.shutdown:
		case <-s.cancels:
		case <-replaced:
			replaced, graceOver = nil, time.After(replacedGrace)
		case <-graceOver:
			return nil, errReplaced
		case <-idle:
			return nil, errIdlePortal()
		case m, ok := <-s.in.messages:
			if !ok {
				return nil, s.in.err
			}
			return m, nil
		}
	}
}

// handle answers one message. It returns only errors that end the session.
func (s *session) handle(ctx context.Context, m pgproto3.FrontendMessage) error {
	if _, sync := m.(*pgproto3.Sync); s.phase == phaseSkipping && !sync {
		return nil
	}
	switch m := m.(type) {
	case *pgproto3.Query:
		return s.finishBatch(s.query(ctx, m.String))
	case *functionCall:
		return s.finishBatch(wire.NewError(sqlstate.FeatureNotSupported, "the console does not support function calls"))
	case *pgproto3.Sync:
		s.phase = phaseReady
		return s.finishBatch(nil)
	case *pgproto3.Flush:
		return s.out.flush()
	case *copyMessage: // As in PostgreSQL, copy messages outside COPY are ignored.
		return nil
	}
	err := s.handleExtended(ctx, m)
	if err != nil {
		s.phase = phaseSkipping
	}
	return s.reportError(err)
}

// finishBatch sends the error, if any, and ReadyForQuery. It discards a late cancel request, which must
// not affect the next batch.
func (s *session) finishBatch(err error) error {
	if err := s.reportError(err); err != nil {
		return err
	}
	if s.tx == 'I' {
		clear(s.portals)
		clear(s.parameters.local)
	}
	s.moreStatements = false
	select {
	case <-s.cancels:
	default:
	}
	s.out.add(&pgproto3.ReadyForQuery{TxStatus: s.tx})
	return s.out.flush()
}

// reportError sends err to the client. It returns only errors that end the session.
func (s *session) reportError(err error) error {
	if err == nil || errors.Is(err, errShutdown) || (errors.Is(err, errReplaced) && s.isReplaced()) {
		return err
	}
	s.out.add(errorResponse("ERROR", asSQLError(err)))
	return s.out.flush()
}

// interrupted reports whether a cancel request has arrived, and consumes it.
func (s *session) interrupted() bool {
	select {
	case <-s.cancels:
		return true
	default:
		return false
	}
}

// terminate sends a FATAL error if the session ends because of a shutdown or an error of the console.
// It returns the result of Serve.
func (s *session) terminate(err error) error {
	fatal := wire.AsCommandError(err)
	switch {
	case errors.Is(err, errShutdown):
		s.out.add(errorResponse("FATAL", wire.NewError(sqlstate.AdminShutdown, "%s", errShutdown)))
		s.out.flush()
		return nil
	case errors.Is(err, errReplaced):
		s.out.add(errorResponse("FATAL", errReplaced))
		s.out.flush()
		return nil
	case fatal != nil:
		s.out.add(errorResponse("FATAL", fatal))
		s.out.flush()
	case isDisconnect(err):
		return nil
	}
	return err
}
