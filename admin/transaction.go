package admin

import (
	"slices"
	"strings"

	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// The console has no transactions. It accepts them because drivers open them by themselves, and warns whoever might
// rely on one.

func (s *session) setTx(status byte) func() {
	return func() {
		if s.tx = status; status == 'I' {
			s.ranInBlock = nil
		}
	}
}

// warnOfImmediateEffect runs before a command that changes something.
func (s *session) warnOfImmediateEffect(name string) {
	if s.tx == 'I' {
		return
	}
	s.warn(wire.NewError(sqlstate.ActiveTransaction, "%s takes effect at once, although a transaction is open", name))
	if !slices.Contains(s.ranInBlock, name) {
		s.ranInBlock = append(s.ranInBlock, name)
	}
}

func (s *session) warnOfRollback() {
	if len(s.ranInBlock) > 0 {
		s.warn(wire.NewError(sqlstate.ActiveTransaction, "the rollback has not undone %s", strings.Join(s.ranInBlock, ", ")).
			WithHint("console commands cannot be rolled back; SHOW POOL_EVENTS lists what has happened"))
	}
}

func (s *session) rollBack() {
	s.warnOfRollback()
	s.setTx('I')()
}

// warn queues a warning. A running command may call it only if it reports no progress, which is written concurrently.
func (s *session) warn(e *wire.Error) {
	s.out.add((*pgproto3.NoticeResponse)(errorResponse("WARNING", e)))
}
