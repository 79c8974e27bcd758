package routing

// If other instances also acknowledge writes, every read with global consistency needs the primary's
// position. That costs the primary a query and the read a round trip. A quick read may as well be that
// query.

// runsQuicklyOnPrimary reports whether a read that would wait for the primary's position runs there
// instead. A transaction block does not, because its later statements would stay on the primary.
func (r *readRouter) runsQuicklyOnPrimary() bool {
	wouldWait := r.Quick && r.session.Consistency.SpansSessions()
	freeChoice := r.Block == NoBlock && r.Full.Empty() && r.reason == Balanced
	return wouldWait && freeChoice && r.snap.Nodes[r.snap.Primary].Weight > 0
}
