package e2e

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

const stackCostHeader = "| Stack | Statements | `read` | `mixed` | Fleet: statements | Fleet: `read` | Fleet: `mixed` |\n" +
	"|---|---|---|---|---|---|---|\n"

const (
	maxStackStatements = 0.2
	// The goals for CPU time only mark a figure, because a busy host can miss them.
	stackReadGoal, stackMixedGoal = 0.1, 0.5
	stackPhase                    = 3 * time.Second
)

// stackCost is the work that a stack leaves to the primary.
type stackCost struct {
	measured    bool
	statements  float64 // statements is the number for each request that only reads, with pgherd's own.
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
	// A phase has a fixed duration, so these sleeps do not wait for anything.
	idle := through.primaryCPU(func() { time.Sleep(stackPhase) })
	measure := func(s *shop, writes bool) (cpu, requests float64) {
		before, began := s.requests.Load(), time.Now()
		used := s.primaryCPU(func() {
			s.serve("the measurement", writes, func() {
				s.awaitRequests(300) // A slow host takes longer instead of sending too few.
				time.Sleep(stackPhase - time.Since(began))
			})
		})
		requests = float64(s.requests.Load() - before)
		return max(0, used-idle*float64(time.Since(began))/float64(stackPhase)) / requests, requests
	}

	through.cluster.Exec(0, "SELECT pg_stat_statements_reset()")
	read, requests := measure(through, false)
	statements, frequent := through.primaryStatements()
	mixed, _ := measure(through, true)
	directRead, _ := measure(direct, false)
	directMixed, _ := measure(direct, true)
	through.Logf("the primary's microseconds for each request: read %.0f (directly %.0f), mixed %.0f (directly %.0f); for an idle second: %.0f",
		read, directRead, mixed, directMixed, idle/stackPhase.Seconds())

	cost := stackCost{measured: true, statements: statements / requests, read: read / directRead, mixed: mixed / directMixed}
	if cost.statements > maxStackStatements {
		// The other phases stop at the first failure, so this one is reported after them.
		routes := through.mustPSQL("pgpool", "SHOW POOL_ROUTES")
		through.Cleanup(func() {
			through.Errorf("the primary ran %.0f statements for %.0f reads, want at most %v for each:\n%s\n%s",
				statements, requests, maxStackStatements, frequent, routes)
		})
	}
	return cost
}

// primaryStatements returns how many statements node 0 has run for all roles, and a list of the most frequent ones.
func (r *rig) primaryStatements() (calls float64, frequent string) {
	r.must(r.cluster.Conn(0).QueryRow(r.Context(), `
		SELECT coalesce(sum(calls), 0),
			coalesce(array_to_string((array_agg(format('%s %s', calls, left(query, 150)) ORDER BY calls DESC))[:10], E'\n'), '')
		FROM pg_stat_statements WHERE query NOT LIKE '%pg_stat_statements%'`).Scan(&calls, &frequent))
	return calls, frequent
}

// primaryCPU returns the microseconds that all processes of node 0 use during some work, including those that exit.
func (r *rig) primaryCPU(work func()) float64 {
	before := r.primaryCPUSoFar()
	work()
	return r.primaryCPUSoFar() - before
}

func (r *rig) primaryCPUSoFar() (microseconds float64) {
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
