package server

import (
	"errors"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
)

// ready sees to it that there is a server that suits the next batch. It is false
// while more of the batch, or the end of the one before, must come first. The error is
// errAnswered when the batch was answered without a server.
func (u placement) ready() (bool, error) {
	s := u.session
	switch {
	case u.pipeline.copying: // what comes belongs to the copy, or ends it
		return true, nil
	case u.pipeline.forgetful(), u.notifier().attentive(), u.joining.opening != nil && u.pipeline.boundary, u.leaving():
		return false, nil // what these batches come to decides where the next one may go
	case u.mayMove():
		return u.goOn()
	case u.remains():
		if !u.pace.sequenceWait.IsZero() && u.pipeline.empty() && u.pipeline.boundary {
			u.beginRequest() // the turn has outlasted the previous request
			u.commit()
		}
		if u.pipeline.boundary && !u.pipeline.empty() {
			u.commit() // one batch at most is sent again
		}
		return u.notifier().attendAgain()
	case s.server != nil && u.ahead.batch.unnamed == unnamedInherited:
		return false, nil // what follows may replace the statement, and it may have to be sent again
	}
	need, ok, err := u.planner().gather()
	if !ok || err != nil {
		return false, err
	}
	if s.primaryOnly() {
		need = routing.Write
	}
	need = u.overruled(need)
	if s.server != nil {
		return u.joins(need), nil
	}
	return u.place(need)
}

// remains reports whether the next batch goes to the server that the session has, without
// a look at it: the server can't be changed, or it is the primary, which serves anything.
func (u placement) remains() bool {
	s := u.session
	return s.server != nil && (!s.movable() || !u.pipeline.boundary || s.server.Node() == u.primary())
}

// joins reports whether a batch may be sent to a standby behind others, each of which may
// have to be sent again.
func (u placement) joins(need routing.Need) bool {
	return need == routing.Read && u.ahead.batch.opens == nil && u.ahead.batch.unnamed != unnamedBoth && u.input.taken <= maxRequest
}

// place leases a server for the batch that gather has looked at, unless it can be answered
// without one.
func (u placement) place(need routing.Need) (bool, error) {
	switch {
	case u.responder().answerLocally(candidate{stage: onGathered}):
		return true, errAnswered
	case u.session.tx.block.loose && !u.output.flushed(): // a standby may refuse what can be sent again only
		return false, nil
	case u.planner().blockRefused():
		return true, u.refuse(errTransactionBlock())
	}
	return true, u.lease(need)
}

// lease gets a server that suits the batch, waiting for it if need be: in line,
// for a primary, or for a standby that is about to catch up.
func (u placement) lease(need routing.Need) error {
	s := u.session
	s.canceled = false // that was for something else
	u.appeal.pending = false
	u.leasing = leasing{turn: u.turn, need: need}
	return u.pursue()
}

// pursue goes on with the search for a server: after errParked it is called again.
func (u placement) pursue() error {
	s, need := u.session, u.leasing.need
	server, err := u.leasing.settled()
	if err == errParked {
		return err
	}
	if err != nil {
		u.appeal = appeal{}
		return u.refuse(err)
	}
	s.began()
	u.notifier().attend(need)
	if need == routing.Read {
		s.worker.srv.selects[server.Node()].Add(1)
	}
	s.worker.decisions[server.Node()][u.leasing.route.Reason].Add(1)
	u.pipeline.boundary = true
	u.separate()
	u.tie(need)
	u.replay, u.output.answered = u.replayable(need), u.output.waiting()
	u.reopen()
	return nil
}

// replayable says whether the batch can be sent again if its server is lost: not
// in a transaction that is another server's.
func (u placement) replayable(need routing.Need) replay {
	switch {
	case u.ahead.batch.unnamed == unnamedBoth, u.session.tx.status != wire.TxIdle && !u.session.tx.block.loose:
		return replayNever
	case u.ahead.batch.unproven && u.onPrimary(): // it may write, and only a standby would refuse that
		return replayUnsent
	case need == routing.Read && !u.joining.tying:
		return replayEach
	case need == routing.Read:
		return replayRead
	}
	return replayUnsent
}

// refuse answers the batch with an error: no server took part in it.
func (u placement) refuse(err error) error {
	u.beginRequest()
	var e *wire.Error
	if !errors.As(err, &e) {
		return err
	}
	if e.Severity == wire.SeverityFatal {
		return e
	}
	after := u.session.tx.fail()
	u.sayError(e)
	typ, size := wire.Peek(u.input.pending())
	if typ == wire.Query || typ == wire.FunctionCall {
		u.output.ready(after)
		u.input.passing = size // without a server it is dropped
		return errAnswered
	}
	u.pipeline.skipRest()
	return errAnswered
}

// overruled overrules what gather has found out about a batch, if a standby has refused
// it.
func (u placement) overruled(need routing.Need) routing.Need {
	if !u.appeal.pending {
		return need
	}
	u.ahead.remarks.writes, u.ahead.remarks.why = true, routing.Refused
	return routing.Write
}
