package fleet

import (
	"context"
	"encoding/json"
	"net"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/sqlstate"
)

// A question is a short command for which a client waits. It has no progress and cannot be canceled, so its
// connection is kept for the next one. It may be delivered twice.

const (
	maxIdleConns = 4                // maxIdleConns limits the kept connections to each member.
	maxIdleTime  = 30 * time.Second // maxIdleTime is shorter than the time after which firewalls drop a connection.
	answerLimit  = 30 * time.Second // answerLimit is how long a member may work on a question.
	lostInterval = time.Second / 2  // lostInterval is how long a member that seems lost has for an answer.
)

// ErrEarlierRelease is the answer of a member whose version takes no questions.
var ErrEarlierRelease = &Error{"the member runs an earlier release of pgherd", sqlstate.FeatureNotSupported,
	"Upgrade the member."}

var errNoAnswer = &Error{"the member does not answer", sqlstate.ConnectionFailure,
	"Start the member, or remove it with REMOVE MEMBER."}

// Answer is what another member has said to a question.
type Answer struct {
	Member string
	Result json.RawMessage
	Err    error
}

// Decode stores the result in v, or returns the member's error.
func (a Answer) Decode(v any) error {
	if a.Err != nil {
		return a.Err
	}
	return json.Unmarshal(a.Result, v)
}

// Ask executes a question through Deps.MemberCommand on all other members that serve clients. It waits for a
// silent member only until the leader has lost it too. The answers are sorted by name.
func (m *Member) Ask(ctx context.Context, question any) (answers []Answer) {
	data, err := json.Marshal(question)
	for _, name := range m.addresses().without(m.Name).names() {
		if m.lastStatus(name).Role != "witness" {
			answers = append(answers, Answer{Member: name, Err: err})
		}
	}
	var group sync.WaitGroup
	for i := range answers {
		if a := &answers[i]; a.Err == nil {
			group.Go(func() { a.Result, a.Err = m.ask(ctx, a.Member, request{Command: data}) })
		}
	}
	group.Wait()
	return answers
}

// lastStatus returns what is known about another member. Unlike Statuses, it keeps the details during an election.
func (m *Member) lastStatus(name string) (last Status) {
	m.mu.Lock()
	for _, s := range m.follower.members {
		if s.Name == name {
			last = s
		}
	}
	m.mu.Unlock()
	for _, s := range m.Statuses() {
		if s.Name == name && s.PID != 0 {
			return s
		}
	}
	last.Reachable = false
	return last
}

func (m *Member) ask(ctx context.Context, name string, r request) (json.RawMessage, error) {
	_, wasSilent := m.questions.silent.Load(name)
	switch s := m.lastStatus(name); {
	case s.Reachable && !s.Answers:
		return nil, ErrEarlierRelease
	case !s.Reachable && wasSilent:
		return nil, errNoAnswer
	}
	patience := startTask(ctx, func(ctx context.Context) { m.awaitLost(ctx, name) })
	defer patience.stop()
	ctx = patience.ctx
	r.To, r.Term = name, m.term()
	answer, err := m.questions.roundTrip(ctx, m.raft().port, m.addresses()[name], r)
	if err != nil && ctx.Err() != nil {
		m.questions.silent.Store(name, true)
	} else {
		m.questions.silent.Delete(name)
	}
	switch {
	case err != nil:
		return nil, errNoAnswer
	case answer.Error != nil:
		return nil, answer.Error
	}
	return answer.Result, nil
}

// awaitLost returns when the leader does not reach a member, or ctx ends. Without a leader, it waits for one lease.
func (m *Member) awaitLost(ctx context.Context, name string) {
	for began := time.Now(); sleep.For(ctx, lostInterval); {
		if !m.lastStatus(name).Reachable && (m.knownLeader() != "" || time.Since(began) > m.Lease()) {
			return
		}
	}
}

// questionConns has the connections on which a member asks.
type questionConns struct {
	silent sync.Map // silent has the names of the members at which the last question has timed out.

	mu   sync.Mutex                // mu guards idle.
	idle map[string][]questionConn // idle is keyed by address, and ends with the last used connection.
}

type questionConn struct {
	net.Conn
	in   *json.Decoder
	used time.Time
}

// roundTrip tries a kept connection, which the other member may have closed, and then a new one.
func (q *questionConns) roundTrip(ctx context.Context, via *port, address string, r request) (reply, error) {
	if c, found := q.take(address); found {
		if answer, err := q.exchange(ctx, c, address, r); err == nil {
			return answer, nil
		}
	}
	conn, err := via.dial(ctx, address, forQuestions)
	if err != nil {
		return reply{}, err
	}
	return q.exchange(ctx, questionConn{Conn: conn, in: json.NewDecoder(conn)}, address, r)
}

// exchange asks on c, and then keeps or closes it.
func (q *questionConns) exchange(ctx context.Context, c questionConn, address string, r request) (reply, error) {
	stop := context.AfterFunc(ctx, func() { c.Close() })
	var answer reply
	err := json.NewEncoder(c).Encode(r)
	if err == nil {
		err = c.in.Decode(&answer)
	}
	if !stop() || err != nil || !q.keep(address, c) {
		c.Close()
	}
	return answer, err
}

func (q *questionConns) take(address string) (c questionConn, found bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for n := len(q.idle[address]); n > 0; n-- {
		c, q.idle[address] = q.idle[address][n-1], q.idle[address][:n-1]
		if time.Since(c.used) < maxIdleTime {
			return c, true
		}
		c.Close()
	}
	return c, false
}

func (q *questionConns) keep(address string, c questionConn) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.idle[address]) >= maxIdleConns {
		return false
	}
	if q.idle == nil {
		q.idle = map[string][]questionConn{}
	}
	c.used = time.Now()
	q.idle[address] = append(q.idle[address], c)
	return true
}

func (q *questionConns) closeIdle() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, conns := range q.idle {
		for _, c := range conns {
			c.Close()
		}
	}
	q.idle = nil
}

// serveQuestions answers another member until the connection ends.
func (m *Member) serveQuestions(ctx context.Context, conn net.Conn) {
	in, out := json.NewDecoder(conn), json.NewEncoder(conn)
	for {
		var r request
		if conn.SetDeadline(time.Now().Add(2*maxIdleTime+answerLimit)) != nil || in.Decode(&r) != nil {
			return
		}
		// After a stop, the other member asks again, and may reach the next process.
		if answer := finalReply(m.answer(ctx, r)); ctx.Err() != nil || out.Encode(answer) != nil {
			return
		}
	}
}

func (m *Member) answer(ctx context.Context, r request) (any, error) {
	if err := m.checkRecipient(r); err != nil {
		return nil, err
	}
	if r.Promise != nil {
		return m.Promises.answer(*r.Promise), nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	if r.Missed != nil {
		return nil, m.awaitInformed(ctx, r.Missed)
	}
	return m.MemberCommand(ctx, r.Command, func(string) {})
}
