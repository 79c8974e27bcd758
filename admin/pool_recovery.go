package admin

// poolRecovery lists the recoveries since pgherd started, as far as the engine still retains them.
func poolRecovery(d Deps) view {
	v := view{name: "pool_recovery", privilege: privilegeStats,
		help:  "node recoveries, running and finished",
		notes: "pgherd keeps the last 32 finished ones."}
	fetch := listed(func() []RecoveryJob { return d.Recovery.RecoveryJobs() })
	return withColumns(v, fetch, []column[RecoveryJob]{
		{"node_id", typeInt4, "Node that is recovered.", func(j *RecoveryJob) any { return int(j.Node) }},
		{"source", typeInt4, "Node whose files are copied.", func(j *RecoveryJob) any { return nullNode(j.Source) }},
		{"procedure", typeText, "How the node is [recovered](recovery.md).",
			func(j *RecoveryJob) any { return j.Procedure }},
		{"step", typeText, "The current step, or the one that failed.", func(j *RecoveryJob) any { return j.Step }},
		{"since", typeTime, "Start of the recovery.", func(j *RecoveryJob) any { return j.Since }},
		{"ended", typeTime, "Its end, or null while it runs.", func(j *RecoveryJob) any { return nullTime(j.Ended) }},
		{"bytes", typeInt8, "Bytes that the step has processed.",
			func(j *RecoveryJob) any { return nullUnless(j.Total > 0, j.Bytes) }},
		{"total", typeInt8, "Bytes that it must process.",
			func(j *RecoveryJob) any { return nullUnless(j.Total > 0, j.Total) }},
		{"rate", typeInt8, "Its mean rate, in bytes per second.",
			func(j *RecoveryJob) any { return nullUnless(j.Total > 0, int64(j.Rate)) }},
		{"lag", typeInt8, "Bytes of WAL that the node has yet to replay.",
			func(j *RecoveryJob) any { return nullUnless(j.Lag > 0, j.Lag) }},
		{"lost", typeText, "Data that only this node had, and that the recovery discards.",
			func(j *RecoveryJob) any { return nullIfZero(j.Lost) }},
		{"message", typeText, "The latest progress message.",
			func(j *RecoveryJob) any { return nullIfZero(j.Message) }},
		{"error", typeText, "Why the recovery failed.", func(j *RecoveryJob) any { return nullIfZero(j.Error) }},
	})
}
