// Package routing chooses the node for a statement. From the statement's facts, the session's history
// and the cluster snapshot it computes a Route with a Reason. It does no I/O, and takes the time and
// random numbers as arguments.
//
// Session holds a session's preferences, and what its reads must see. Package freshness explains the latter, and
// the term token. Reads stay on one standby for as long as it qualifies and keeps its share.
//
// Decide applies the first of these rules that fits. A statement that may write goes to the primary. A
// session whose data a failover may have lost gets no node. A read goes to the primary if an earlier write
// of its transaction, a hint, pgherd.route, the Policy or a preference list says so, in that order. The
// primary may take its share by weight. A standby serves the read if it has replayed the token and is
// within the delay thresholds. Otherwise the primary does, possibly after a wait for a standby. soonest.go weighs
// that wait and the load on the standbys against the load on the primary.
//
// A Balancer compares the nodes' times for the same statements, and computes the Standings: how much of its
// weight each standby keeps, and how many sessions avoid it. Sessions follow them between transactions.
//
// A standby that has probably replayed the token gets the read too, together with the demand to prove it; see
// Route.MustReplay.
//
// No read waits for a standby that lags by the catch-up wait or more, or that is paused, cut off or
// delayed. A standby whose lag is unknown counts as over the delay threshold. A position is valid only for
// the PostgreSQL instance that reported it, so a standby that has restarted serves no reads until it
// streams again.
//
// A RetryBudget decides whether and where a failed statement runs again.
//
// A Classifier refines the facts of a statement with the configured lists and with the database's
// Catalog of functions and relations. Catalog.Reach says what a statement can reach through those
// objects; the shortcuts of package server depend on it.
//
// A Preference says where a read should go. It comes from a hint, from SET pgherd.route or from a
// redirect preference list. Policy holds the rest of the configuration. Freshness takes precedence over
// both. A Verdict says whether one standby may serve a read, and Candidates lists the verdicts for
// EXPLAIN ROUTE.
//
// Decide updates the Session that it is given, for example by resolving its token. It changes nothing
// else.
package routing
