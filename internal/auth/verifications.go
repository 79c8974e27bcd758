package auth

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/auth/users"
)

// Each pass-through verification occupies a connection slot of a node, and a node may take seconds to refuse a
// password (auth_delay, PAM). Verifications are therefore limited, but in separate lanes by how likely they are
// to fail, so that wrong passwords wait only for each other. The lane never decides the outcome.

type lane int

const (
	ordinary    lane = iota
	afterFailed      // The node has recently refused another password of the user.
	hopeless         // The node has recently refused this password, or has no such role.
	laneCount
)

// laneSlots has the number of verifications at a time in each lane. One user at one address gets slotsPerClient.
var laneSlots = [laneCount]int{ordinary: 16, afterFailed: 8, hopeless: 4}

const slotsPerClient = 2

// verification is a question to the node. A verification without a password stands for all of the user's.
type verification struct {
	user, database string
	password       [sha256.Size]byte
}

// likelihood is what the caller knows about the outcome of a verification.
type likelihood struct{ noRole, acceptedBefore bool }

// verifications schedules the logins with which passwords are checked.
type verifications struct {
	lanes [laneCount]*users.Slots

	mu        sync.Mutex // mu guards the following fields.
	questions map[verification]*question
	refusedAt map[verification]time.Time
}

// question holds the logins that wait with the same verification. They take turns, and share an answer if they
// arrived before it was asked for. An older answer could predate a change of the password.
type question struct {
	turn    chan struct{} // turn holds an element while a login has its turn, and guards askedAt and answer.
	askedAt time.Time
	answer  error
	logins  int // verifications.mu guards logins.
}

func (vs *verifications) init() {
	vs.questions = map[verification]*question{}
	for i := range vs.lanes {
		vs.lanes[i] = users.NewSlots(laneSlots[i], slotsPerClient)
	}
}

// run returns the result of ask, or of another call's ask for the same verification. host is the client's address.
func (vs *verifications) run(ctx context.Context, v verification, host string, hints likelihood, ask func() error) error {
	arrived, q := time.Now(), vs.count(v, 1)
	defer vs.count(v, -1)
	select {
	case q.turn <- struct{}{}:
		defer func() { <-q.turn }()
	case <-ctx.Done():
		return errVerificationsBusy(ctx)
	}
	if q.askedAt.After(arrived) {
		return q.answer
	}
	release, ok := vs.lanes[vs.laneOf(v, hints)].Acquire(ctx, v.user+"\x00"+host)
	if !ok {
		return errVerificationsBusy(ctx)
	}
	defer release()
	q.askedAt = time.Now()
	q.answer = ask()
	vs.record(v, refusedByNode(q.answer), time.Now())
	return q.answer
}

func errVerificationsBusy(ctx context.Context) error {
	return fmt.Errorf("too many passwords are being checked: %w", ctx.Err())
}

// count adds to the logins of a question, and returns the question.
func (vs *verifications) count(v verification, logins int) *question {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	q := vs.questions[v]
	if q == nil {
		q = &question{turn: make(chan struct{}, 1)}
		vs.questions[v] = q
	}
	q.logins += logins
	if q.logins == 0 {
		delete(vs.questions, v)
	}
	return q
}

func (vs *verifications) laneOf(v verification, hints likelihood) lane {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	_, refused := vs.refusedAt[v]
	_, failed := vs.refusedAt[verification{user: v.user}]
	switch {
	case refused || hints.noRole:
		return hopeless
	case failed && !hints.acceptedBefore:
		return afterFailed
	}
	return ordinary
}

func (vs *verifications) record(v verification, refused bool, now time.Time) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if !refused {
		delete(vs.refusedAt, v)
		return
	}
	if vs.refusedAt == nil || len(vs.refusedAt) >= maxTracked {
		vs.refusedAt = map[verification]time.Time{}
	}
	vs.refusedAt[v], vs.refusedAt[verification{user: v.user}] = now, now
}

// refusalMemory is how long a refusal affects the lane.
const refusalMemory = time.Minute

func (vs *verifications) forget(now time.Time) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	maps.DeleteFunc(vs.refusedAt, func(_ verification, at time.Time) bool { return now.Sub(at) > refusalMemory })
	if len(vs.refusedAt) == 0 {
		vs.refusedAt = nil // A map never shrinks.
	}
}
