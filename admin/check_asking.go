package admin

import (
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/report"
)

const (
	// longAsking is how long reads must have asked the primary before CHECK advises. It outlasts a restart of a member, and
	// is well below the hour for which an old process may stay.
	longAsking = 10 * time.Minute
	// longestJob takes its place if only a few clients write on other members, because those may be a nightly job.
	longestJob = 6 * time.Hour
	// maxJobClients is how many clients such a job may have even if the application has few.
	maxJobClients = 10
)

// checkAskingReads reports that reads have long been asking the primary for its position, if that can be avoided.
func (c *checker) checkAskingReads() {
	cfg := c.Config()
	f := askingFacts{AskingReads: c.Traffic.AskingReads(), now: time.Now(), seesOutsideWrites: cfg.SeesOutsideWrites(),
		keyIsSet: cfg.Routing.SeeOutsideWrites != nil}
	switch {
	case c.Fleet != nil:
		f.self, f.members = c.Fleet.Name(), c.Fleet.Members()
	case c.fleet() != nil: // The reads of a further cluster always ask.
		return
	}
	if cause, hint := f.advice(); cause != "" {
		c.advise("reads", "reads keep asking the primary for its WAL position, which slows both, because "+cause, hint)
	}
}

// askingFacts is what the advice depends on.
type askingFacts struct {
	report.AskingReads
	now time.Time
	// seesOutsideWrites is the effective value of routing.see_outside_writes, and keyIsSet says whether the file has it.
	seesOutsideWrites, keyIsSet bool

	self    string
	members []Member // members is nil outside a fleet.
}

const oldProcessHint = "let the clients that use TLS, session mode or pinned state reconnect, or end them with KILL CLIENT; " +
	"the old process exits after the last of them, or an hour after the restart"

// advice returns the cause and its remedy, or "" if the cause may pass by itself or is the administrator's choice.
func (f askingFacts) advice() (cause, hint string) {
	switch {
	case f.For < longAsking:
	case f.members != nil:
		return f.fleetAdvice()
	case f.OldProcess && !f.seesOutsideWrites:
		return "the old process of a restart still has clients", oldProcessHint
	}
	return "", ""
}

// fleetAdvice leaves out the members that do not answer, which checkMembers reports. Each cause must be a lasting one by
// itself, because the reads may have asked for another reason until now.
func (f askingFacts) fleetAdvice() (cause, hint string) {
	unwilling := f.membersWith(func(m Member) bool { return !m.MayPromise })
	restarted := f.membersWith(func(m Member) bool { return m.Unsettled && f.now.Sub(m.Since) >= longAsking })
	writers := f.membersWith(func(m Member) bool { return m.Writing && m.Name != f.self })
	switch {
	case f.seesOutsideWrites && f.keyIsSet:
	case f.seesOutsideWrites:
		return "routing.see_outside_writes is not set",
			"set it to false on all members if all writes go through the fleet, and otherwise to true"
	case unwilling != "":
		return "routing.see_outside_writes is not false on " + unwilling,
			"set it to false on all members, after an upgrade if their release lacks the key"
	case restarted != "":
		return "the old process of a restart still has clients on " + restarted, oldProcessHint
	case writers != "" && f.clientsAreSpread():
		return "the clients are spread over several members", oneMemberHint
	case writers != "" && f.For >= longestJob:
		return "clients have been writing on " + writers + " for hours", oneMemberHint
	}
	return "", ""
}

const oneMemberHint = "give one member all clients, with the same list of hosts everywhere, a virtual IP address, or a load " +
	"balancer that uses one member at a time, and let the others reconnect; pool_fleet_clients lists them"

// serving returns the members that answer and accept clients.
func (f askingFacts) serving() []Member {
	return slices.DeleteFunc(slices.Clone(f.members), func(m Member) bool { return !m.Reachable || m.Role == "witness" })
}

// membersWith names the serving members that meet a condition, or returns "" if none does.
func (f askingFacts) membersWith(meets func(Member) bool) string {
	var names []string
	for _, m := range f.serving() {
		if meets(m) {
			names = append(names, m.Name)
		}
	}
	switch len(names) {
	case 0:
		return ""
	case 1:
		return "member " + names[0]
	}
	return "members " + joinList(names, "and")
}

// clientsAreSpread reports whether a third of the clients, and more than a job would have, are not on the busiest member.
func (f askingFacts) clientsAreSpread() bool {
	total, most := 0, 0
	for _, m := range f.serving() {
		total += m.Clients
		most = max(most, m.Clients)
	}
	elsewhere := total - most
	return elsewhere > maxJobClients && 3*elsewhere >= total
}
