package fleet

import (
	"cmp"
	"context"
	"errors"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// Error is a user-facing error with an SQLSTATE and a hint. It comes from this member or was received
// from another one. It is the form in which members exchange errors, so its JSON tags must stay.
type Error struct {
	Message string `json:"Message"`
	Code    string `json:"Code"`
	Advice  string `json:"Advice"`
}

func (e *Error) Error() string { return e.Message }

// Hint says how to resolve the error.
func (e *Error) Hint() string { return e.Advice }

// SQLState returns the error's SQLSTATE code.
func (e *Error) SQLState() string { return e.Code }

// Is makes a query_canceled error match context.Canceled, so that the caller recognizes its own
// cancellation.
func (e *Error) Is(target error) bool {
	return target == context.Canceled && e.Code == sqlstate.QueryCanceled
}

var (
	errLeadershipLost = &Error{"this pgherd is no longer the fleet leader", sqlstate.NotInPrerequisiteState, "Retry the command; it will go to the new leader."}
	errNoLeader       = &Error{"the fleet has no leader", sqlstate.NotInPrerequisiteState,
		"A majority of the members must be running and able to reach each other. SHOW POOL_FLEET shows which members are reachable."}
	errMemberUnreachable    = &Error{"could not connect to the fleet member", sqlstate.ConnectionFailure, "Start the member, or remove it with REMOVE MEMBER."}
	errMemberConnectionLost = &Error{"lost the connection to the fleet member during the command", sqlstate.ConnectionFailure, ""}
	// ErrLeaderConnectionLost means that the outcome of a command is unknown.
	ErrLeaderConnectionLost = &Error{"lost the connection to the fleet leader during the command", sqlstate.NotInPrerequisiteState,
		"Check the outcome with SHOW POOL_FAILOVER and SHOW POOL_RECOVERY, then retry if necessary."}
)

// toFleetError converts err to an Error that can be sent to another member. It keeps the SQLSTATE and
// the hint.
func toFleetError(err error) *Error {
	if err == nil {
		return nil
	}
	fallback := sqlstate.SystemError
	if errors.Is(err, context.Canceled) {
		fallback = sqlstate.QueryCanceled
	}
	return &Error{Message: err.Error(), Code: cmp.Or(sqlstate.Of(err), fallback), Advice: wire.HintOf(err)}
}
