package server

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestRandomInterleavingsWithFaults has each request change its tenant and role, and then read and write, while a fault
// begins between two of its messages. Whatever a statement reads or writes must belong to the tenant and the role that
// the client last asked for. A twin could not have the same faults, so tenancyModel takes its place.
// PGHERD_TWIN is how long to go on with further seeds.
func TestRandomInterleavingsWithFaults(t *testing.T) {
	t.Parallel()
	w := newFaultyWorld(t)
	duration, _ := time.ParseDuration(os.Getenv("PGHERD_TWIN"))
	rounds := uint64(pgtest.Rounds(1, 6))
	first, end := pgtest.Seed(t), time.Now().Add(duration)
	for seed := first; seed < first+rounds || time.Now().Before(end); seed++ {
		pgtest.Step(t, fmt.Sprint("seed ", seed), func(t *testing.T) { w.play(t, seed) })
	}
	if reads := w.rig.server.Selects(1); reads < sessionsPerRound/4 {
		t.Errorf("only %d reads ran on the standby", reads)
	}
}

const sessionsPerRound = 120

func (w *faultyWorld) play(t *testing.T, seed uint64) {
	w.T, w.writers, w.checked, w.disturbed = t, map[string]tenancy{}, 0, 0
	w.sqlGenerator = newSQLGenerator(seed, "")
	faults := w.faults()
	for i := range sessionsPerRound {
		w.runSession(faults[i%len(faults)])
	}
	w.checkCommittedRows()
	t.Logf("%d reads and writes succeeded, and %d sessions got an error", w.checked, w.disturbed)
	if w.checked < 3*sessionsPerRound || w.disturbed < sessionsPerRound/10 {
		t.Error("that is too few for the test to mean anything")
	}
}

// runSession sends a request of the former tenant, one with a fault, and then more work without a change of tenant.
// It makes all random choices first, so that the outcome does not change the sessions that follow.
func (w *faultyWorld) runSession(f fault) {
	former := w.encode(slices.Concat(w.change(tenantChanges, tenancy{"role_a", "former"}), w.work()))
	next := w.request(tenancy{"role_b", "next"}, f)
	target := w.chooseTarget(next, f)
	next = w.encode(next)
	messages := next[target].messages
	messages[w.IntN(2)*w.IntN(len(messages))].startsFault = true
	retry := w.encode(w.work())
	w.delay, w.target = w.IntN(3), next[target]

	s := &tenantSession{world: w, client: w.connect(), model: tenancyModel{session: loginTenancy, current: loginTenancy}}
	defer s.client.conn.Close()
	if ok := s.run(former); !ok {
		s.fail("a request without a fault has failed")
	}
	s.fault = f
	if ok := s.run(next); !ok {
		w.disturbed++
	}
	w.endFault()
	s.rollBack()
	s.run(retry)
}

// chooseTarget returns the statement at which a fault begins. It prefers the change of tenant for a fault that refuses
// work, and the end of the request for one that loses work.
func (w *faultyWorld) chooseTarget(request []tenantStatement, f fault) int {
	target := w.IntN(len(request))
	switch {
	case f.needsSlowStatement:
		for !request[target].canSleep() {
			target = w.IntN(len(request))
		}
		request[target].addSleep()
		return target
	case w.IntN(2) == 0:
		return target
	case f.loses:
		return len(request) - 1
	}
	return 0
}

// checkCommittedRows also sees the writes whose replies were lost.
func (w *faultyWorld) checkCommittedRows() {
	rows := query[[]string](w.T, w.nodes[0], `with gone as (delete from visits returning *)
		select array_agg(concat(id, ' ', author, ',', tenant)) from gone`)
	for _, row := range rows {
		id, got, _ := strings.Cut(row, " ")
		if want := w.writers[id]; got != want.String() {
			w.Errorf("row %s was committed as %s, want %s", id, got, want)
		}
	}
	if len(rows) < sessionsPerRound {
		w.Errorf("only %d rows were committed", len(rows))
	}
}

// tenantSession is a client that checks each reply.
type tenantSession struct {
	world  *faultyWorld
	client *peekingClient
	model  tenancyModel
	fault  fault
	// calledFunction is set once the session has made a change that pgherd may have to read back from a backend.
	calledFunction bool
	ended          bool
	lastRow        string
	log            []string
}

func (s *tenantSession) fail(why string) {
	if !s.ended {
		s.world.Errorf("%s:\n%s", why, strings.Join(s.log, "\n"))
	}
	s.ended = true
}

// run sends a request, and gives it up when it sees an error. It reports whether all statements have succeeded.
func (s *tenantSession) run(request []tenantStatement) (ok bool) {
	for ok = true; ok && len(request) > 0 && !s.ended; {
		n := 1 + slices.IndexFunc(request, func(st tenantStatement) bool { return st.awaited })
		s.send(request[:n])
		for i := range n {
			reply := s.receive(request[i:n])
			ok = ok && isSuccess(reply)
		}
		request = request[n:]
	}
	return ok
}

func (s *tenantSession) rollBack() {
	if s.model.inBlock {
		s.run([]tenantStatement{{sql: "rollback", awaited: true, messages: []tenantMessage{{bytes: mQuery("rollback")}}}})
	}
}

// send ignores errors, because the replies show whether the session has ended.
func (s *tenantSession) send(statements []tenantStatement) {
	var packet []byte
	for _, st := range statements {
		line := fmt.Sprintf("> %s %s", st.sql, st.values)
		for _, m := range st.messages {
			if m.startsFault {
				_, _ = s.client.conn.Write(packet)
				packet = nil
				s.world.beginFault(s.fault)
				line += " (" + s.fault.name + ")"
			}
			packet = append(packet, m.bytes...)
			line += " " + string(m.bytes[:1])
		}
		s.log = append(s.log, line)
		s.calledFunction = s.calledFunction || (st.change != nil && !st.local && st.canSleep())
	}
	_, _ = s.client.conn.Write(packet)
}

// receive checks the reply to the first of the pending statements.
func (s *tenantSession) receive(pending []tenantStatement) (reply string) {
	st, want := pending[0], s.model.current
	if st.row != "" {
		s.world.writers[st.row] = want
		s.lastRow = st.row
	}
	if !s.ended {
		var message string
		reply, message = s.client.reply(s.world.onStall)
		s.log = append(s.log, "< "+reply+" "+message)
	}
	switch hasRow := st.change == nil && strings.Contains(reply, "D:"); {
	case hasRow && !strings.Contains(reply, "D:"+want.String()+" "):
		s.fail("a statement did not run as " + want.String())
	case strings.Contains(reply, "E:25006"):
		s.fail("a write ran on the standby")
	case strings.HasSuffix(reply, "silent"):
		s.fail("a statement got no reply")
		s.world.FailNow()
	case strings.HasSuffix(reply, "closed") && !s.mayEnd(pending):
		s.fail("the session ended although no change of its settings had failed")
	case strings.HasSuffix(reply, "closed"):
		s.ended = true
	case hasRow:
		s.world.checked++
	}
	s.model.apply(st, s.outcome(st, reply))
	return reply
}

// outcome returns the reply, or that of a successful COMMIT if only its reply was lost.
func (s *tenantSession) outcome(st tenantStatement, reply string) string {
	unknown := st.sql == "commit" && strings.Contains(reply, "E:08007")
	if unknown && query[bool](s.world.T, s.world.nodes[0], "select count(*) > 0 from visits where id::text = $1", s.lastRow) {
		return committed
	}
	return reply
}

// mayEnd reports whether pgherd may have failed or lost a change of the session's settings.
func (s *tenantSession) mayEnd(pending []tenantStatement) bool {
	changes := func(st tenantStatement) bool { return st.change != nil }
	commits := pending[len(pending)-1].sql == "commit"
	switch {
	case s.fault.name == "":
		return false
	case s.model.changeFailed:
		return true
	case !s.fault.loses:
		return changes(pending[0]) && (!s.model.inBlock || (commits && !pending[0].local))
	case s.calledFunction, slices.ContainsFunc(pending, changes):
		return true
	}
	return commits && s.model.session != s.model.beforeBlock
}

func isSuccess(reply string) bool {
	return strings.Contains(reply, "Z:") && !strings.Contains(reply, "E:")
}

type tenancy struct{ role, tenant string }

var loginTenancy = tenancy{role: "bench"}

func (i tenancy) String() string { return i.role + "," + i.tenant }

// tenancyModel follows what a client has asked for.
type tenancyModel struct {
	current      tenancy
	session      tenancy // session is current without SET LOCAL.
	beforeBlock  tenancy
	inBlock      bool
	changeFailed bool // changeFailed is set once a change has failed outside a transaction block.
}

func (m *tenancyModel) apply(st tenantStatement, reply string) {
	switch {
	case strings.HasPrefix(st.sql, "begin"):
		m.inBlock, m.beforeBlock = true, m.session
	case st.sql == "commit", st.sql == "rollback":
		if !strings.Contains(reply, "C:COMMIT") {
			m.session = m.beforeBlock
		}
		m.inBlock, m.current = strings.HasSuffix(reply, "Z:E"), m.session
	case st.local:
		st.change(&m.current)
	case st.change != nil:
		m.changeFailed = m.changeFailed || (!isSuccess(reply) && !m.inBlock)
		if isSuccess(reply) || !st.awaited { // A client that has waited for the error knows that nothing has changed.
			st.change(&m.current)
			st.change(&m.session)
		}
	}
}
