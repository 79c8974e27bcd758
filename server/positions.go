package server

import (
	"time"

	"github.com/pgherd/pgherd/routing"
)

const (
	// urgentPollEffect is how long the polls that follow from an urgent request are taken to be under way.
	urgentPollEffect = 2 * time.Millisecond
	// quickReadPollInterval is how often the primary is polled while it serves quick reads. Its last position
	// decides whether a failover has lost what they showed.
	quickReadPollInterval = 10 * time.Millisecond
)

// requestPositions asks for the WAL positions that a route lacks. Only a read that will wait for the
// primary's position has it polled at once.
func (l *leaseSearch) requestPositions(route routing.Route, tables routing.Tables) {
	s, topology := l.session, l.session.cluster.topology
	switch route.Reason {
	case routing.QuickRead:
		if now := l.task.Loop().Now(); now.Sub(topology.LastPollRequest()) >= quickReadPollInterval {
			topology.RequestPoll(now)
		}
	case routing.TokenPending, routing.Behind, routing.KeptUntilCaughtUp:
		l.ahead.routingInfo.sawEarlierWrites = true
		switch waits, now := route.WorthWaiting && l.mayAwaitCatchup(), time.Now(); {
		case waits && route.Reason == routing.TokenPending:
			topology.RequestPollNow(s.route.PendingSince.Time())
		case !waits || now.Sub(topology.LastUrgentPollRequest()) >= urgentPollEffect:
			topology.RequestPoll(now)
		}
		l.read.AwaitDecoded(tables, s.route.Token.LSN)
	}
}
