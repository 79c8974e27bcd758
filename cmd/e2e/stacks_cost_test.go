package e2e

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

const stackCostHeader = "| Stack | Statements | `read` | `mixed` | Fleet: statements | Fleet: `read` | Fleet: `mixed` |\n" +
	"|---|---|---|---|---|---|---|\n"

const (
	maxStackStatements = 0.2
	// maxLoginChecks limits the queries for the state of a role, in a second. They let a change on the primary apply to the
	// next login, so a stack that logs in for each request can meet maxStackStatements only at a high rate.
	maxLoginChecks = 40
	// The goals for CPU time only mark a figure, because a busy host can miss them.
	stackReadGoal, stackMixedGoal = 0.1, 0.5
	stackRounds, stackRoundTime   = 3, time.Second
)

// stackCost is the work that a stack leaves to the primary.
type stackCost struct {
	measured    bool
	statements  float64 // statements is the number for each request that only reads, beyond those of an idle pgherd.
	read, mixed float64 // read and mixed are the CPU time for each request, relative to a direct connection.
}

// String returns three cells of the table. A figure that misses its goal is bold.
func (c stackCost) String() string {
	if !c.measured {
		return "- | - | -"
	}
	cell := func(value, goal float64) string {
		if value > goal {
			return fmt.Sprintf("**%.2f**", value)
		}
		return fmt.Sprintf("%.2f", value)
	}
	return cell(c.statements, maxStackStatements) + " | " + cell(c.read, stackReadGoal) + " | " + cell(c.mixed, stackMixedGoal)
}

// measureStack compares an application that uses pgherd with one that connects to the primary.
func measureStack(through, direct *shop) stackCost {
	for _, s := range []*shop{direct, through} {
		s.serve("the warm-up", true, func() { s.awaitRequests(300) })
	}
	var idle, read, directRead, mixed, directMixed []stackRound
	var statements, loginChecks, requests, seconds float64
	var frequent string
	for range stackRounds {
		through.cluster.Exec(0, "SELECT pg_stat_statements_reset()")
		rest := through.measure(func() { time.Sleep(stackRoundTime) })
		idleCalls, _ := through.primaryStatements()
		idle = append(idle, rest)
		through.cluster.Exec(0, "SELECT pg_stat_statements_reset()")
		round := through.measureRequests(false)
		var calls float64
		calls, frequent = through.primaryStatements()
		calls = max(0, calls-idleCalls/rest.seconds*round.seconds)
		read, statements, requests = append(read, round), statements+calls, requests+round.requests
		loginChecks, seconds = loginChecks+through.loginChecks(), seconds+round.seconds
		directRead = append(directRead, direct.measureRequests(false))
	}
	for range stackRounds {
		mixed, directMixed = append(mixed, through.measureRequests(true)), append(directMixed, direct.measureRequests(true))
	}

	idleRate := medianRound(idle, func(r stackRound) float64 { return r.cpu / r.seconds })
	each := func(rounds []stackRound) float64 {
		return medianRound(rounds, func(r stackRound) float64 { return max(0, r.cpu-idleRate*r.seconds) / r.requests })
	}
	through.Logf("the primary's microseconds for each request: read %.0f (directly %.0f), mixed %.0f (directly %.0f); for an idle second: %.0f",
		each(read), each(directRead), each(mixed), each(directMixed), idleRate)
	through.Logf("the primary ran %.2f statements for each read, at %.0f reads a second", statements/requests,
		medianRound(read, func(r stackRound) float64 { return r.requests / r.seconds }))
	if statements-loginChecks > maxStackStatements*requests || loginChecks > maxLoginChecks*seconds {
		routes := through.mustPSQL("pgpool", "SHOW POOL_ROUTES")
		through.Cleanup(func() { // An earlier failure would keep the other phases from running.
			through.Errorf("the primary ran %.0f statements for %.0f reads in %.1f s, of which %.0f checked logins; the last round had:\n%s\n%s",
				statements, requests, seconds, loginChecks, frequent, routes)
		})
	}
	return stackCost{measured: true, statements: statements / requests, read: each(read) / each(directRead), mixed: each(mixed) / each(directMixed)}
}

// stackRound is one measurement. cpu is the primary's time in microseconds.
type stackRound struct{ cpu, seconds, requests float64 }

func medianRound(rounds []stackRound, value func(stackRound) float64) float64 {
	slices.SortFunc(rounds, func(a, b stackRound) int { return cmp.Compare(value(a), value(b)) })
	return value(rounds[len(rounds)/2])
}

func (s *shop) measure(work func()) stackRound {
	cpu, began, requests := s.primaryCPU(), time.Now(), s.requests.Load()
	work()
	return stackRound{cpu: s.primaryCPU() - cpu, seconds: time.Since(began).Seconds(), requests: float64(s.requests.Load() - requests)}
}

// measureRequests sends requests for stackRoundTime, or longer if the stack has served too few by then.
func (s *shop) measureRequests(writes bool) stackRound {
	return s.measure(func() {
		s.serve("the measurement", writes, func() {
			end := time.After(stackRoundTime)
			s.awaitRequests(100)
			<-end
		})
	})
}

// primaryStatements returns how many statements node 0 has run for all roles, and a list of the most frequent ones.
func (r *rig) primaryStatements() (calls float64, frequent string) {
	r.must(r.cluster.Conn(0).QueryRow(r.Context(), `
		SELECT coalesce(sum(calls), 0),
			coalesce(array_to_string((array_agg(format('%s %s', calls, left(regexp_replace(query, '\s+', ' ', 'g'), 150))
				ORDER BY calls DESC))[:10], E'\n'), '')
		FROM pg_stat_statements WHERE query NOT LIKE '%pg_stat_statements%'`).Scan(&calls, &frequent))
	return calls, frequent
}

// loginChecks returns how often node 0 has run sql.Accounts.
func (r *rig) loginChecks() (calls float64) {
	r.must(r.cluster.Conn(0).QueryRow(r.Context(), `SELECT coalesce(sum(calls), 0) FROM pg_stat_statements
		WHERE query LIKE '%rolconnlimit%' AND query NOT LIKE '%pg_stat_statements%'`).Scan(&calls))
	return calls
}

// primaryCPU returns the microseconds that all processes of node 0 have used, including those that have exited.
func (r *rig) primaryCPU() (microseconds float64) {
	// field returns a number from a file that proc(5) describes, or 0 if the process has exited.
	field := func(pid int, file string, index int) (value float64) {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
		if fields := strings.Fields(string(text)); index < len(fields) {
			value, _ = strconv.ParseFloat(fields[index], 64)
		}
		return value
	}
	for _, pid := range r.cluster.Processes(0) {
		microseconds += field(pid, "schedstat", 0) / 1000
	}
	const cutime, cstime, tick = 15, 16, 10000 // These fields have the time of exited children, in ticks of 10 ms.
	postmaster := r.cluster.Postmaster(0)
	return microseconds + (field(postmaster, "stat", cutime)+field(postmaster, "stat", cstime))*tick
}
