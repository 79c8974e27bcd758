package decide

// phase is the stage of an operation. Each phase is named for what the operation waits for. The names are
// stored in the journal. Phases have no order of their own; phaseTable lists those of each kind of operation.
type phase string

const (
	phaseIntent phase = "intent" // phaseIntent writes the journal entry.
	// phaseCheckpoint runs a checkpoint, to keep the shutdown checkpoint short.
	phaseCheckpoint phase = "checkpoint"
	phaseQuiesce    phase = "quiesce" // phaseQuiesce holds writes while sessions finish.
	phaseStop       phase = "stop"    // phaseStop shuts down or demotes the old primary.
	phaseRelieve    phase = "relieve" // phaseRelieve waits until no other fleet member can write to the old primary.
	phaseFreeze     phase = "freeze"  // phaseFreeze stops the standbys' WAL receivers.
	phaseCollect    phase = "collect" // phaseCollect reads the standbys' WAL positions.
	phaseCatchup    phase = "catchup" // phaseCatchup waits for the candidate's replay.
	phaseFence      phase = "fence"   // phaseFence makes sure that the old primary has stopped.
	// phaseRestart restores the old primary after an aborted operation, or restarts the server for OpRestart.
	phaseRestart phase = "restart"
	phaseRecord  phase = "record"  // phaseRecord saves that an upgrade has begun or was canceled.
	phaseWait    phase = "wait"    // phaseWait waits for FINISH UPGRADE or CANCEL UPGRADE.
	phaseRevert  phase = "revert"  // phaseRevert starts the old primary for CANCEL UPGRADE.
	phaseProbe   phase = "probe"   // phaseProbe waits for a new report of the node that is being upgraded.
	phaseVerify  phase = "verify"  // phaseVerify compares the upgraded node with a standby.
	phaseEpoch   phase = "epoch"   // phaseEpoch saves the new epoch. It is the point of no return.
	phasePromote phase = "promote" // phasePromote waits for the candidate to leave recovery.
	phaseRejoin  phase = "rejoin"  // phaseRejoin repoints the other nodes. Writes have already resumed.
)

func (p phase) String() string { return string(p) }

// abortRule says when an operation that is canceled in a phase can be aborted.
type abortRule int

const (
	never  abortRule = iota
	atOnce           // atOnce marks a phase that only reads or waits.
	// afterPhase marks a phase that changes a server. Its action finishes first, because
	// the inverse must not run concurrently with it.
	afterPhase
)

// phaseRule says what holds while an operation is in one phase.
type phaseRule struct {
	phase        phase
	holdsWrites  bool // holdsWrites is set if sessions must wait with their writes.
	hidesPrimary bool // hidesPrimary is set if the cluster has no usable primary.
	abort        abortRule
	from         fromRule
}

// fromRule says what a phase means for the node From.
type fromRule int

const (
	noRule    fromRule = iota
	mayReturn          // mayReturn means that an automatic operation is aborted if From comes back.
	takenDown          // takenDown means that the operation has begun to stop From, so an abort must deal with that.
	// walIsFinal is like takenDown. In addition, no process can write, so the end of From's WAL proves a
	// standby's reads to be fresh.
	walIsFinal
)

const yes, no = true, false

// phaseTable lists the phases of each kind of operation, in the order in which they run. An operation skips
// those that it does not need.
var phaseTable = map[OpKind][]phaseRule{
	// The columns are: phase, holds writes, hides the primary, can be aborted, and the rule for From.
	OpSwitchover: {
		{phaseIntent, no, no, atOnce, noRule},
		{phaseCheckpoint, no, no, atOnce, noRule},
		{phaseQuiesce, yes, no, atOnce, noRule},
		{phaseFreeze, yes, yes, afterPhase, takenDown}, // Only a demotion needs this phase.
		{phaseStop, yes, yes, afterPhase, takenDown},
		{phaseCatchup, yes, yes, atOnce, takenDown},
		{phaseFence, yes, yes, afterPhase, takenDown}, // A forced switchover fences a node that did not stop.
		{phaseRelieve, yes, yes, atOnce, takenDown},
		{phaseEpoch, yes, yes, never, takenDown},
		{phasePromote, yes, yes, never, takenDown},
		{phaseRejoin, no, no, never, takenDown},
		{phaseRestart, yes, yes, never, noRule}, // This phase is the rollback.
	},
	OpFailover: {
		{phaseIntent, no, yes, atOnce, mayReturn},
		{phaseRelieve, no, yes, atOnce, mayReturn},
		{phaseFreeze, no, yes, afterPhase, mayReturn},
		{phaseCollect, no, yes, atOnce, mayReturn},
		{phaseCatchup, no, yes, atOnce, mayReturn},
		{phaseFence, no, yes, afterPhase, noRule},
		{phaseEpoch, no, yes, never, noRule},
		{phasePromote, no, yes, never, noRule},
		{phaseRejoin, no, no, never, noRule},
	},
	OpRestart: { // The restart of a standby neither holds writes nor hides the primary.
		{phaseIntent, no, no, atOnce, noRule},
		{phaseCheckpoint, no, no, atOnce, noRule},
		{phaseQuiesce, yes, no, atOnce, noRule},
		{phaseRestart, yes, yes, never, walIsFinal},
		{phaseRelieve, yes, yes, never, noRule}, // This phase withdraws the final position.
	},
	OpMove: {
		{phaseQuiesce, yes, no, atOnce, noRule},
		{phaseRelieve, yes, yes, atOnce, noRule},
		{phaseEpoch, yes, yes, never, noRule},
	},
	OpUpgrade: { // step_upgrade.go says which of these phases each of the three commands runs.
		{phaseIntent, no, no, atOnce, noRule},
		{phaseCheckpoint, no, no, atOnce, noRule},
		{phaseQuiesce, yes, no, atOnce, noRule},
		{phaseStop, yes, yes, afterPhase, takenDown},
		{phaseCatchup, yes, yes, atOnce, takenDown},
		{phaseRecord, yes, yes, never, takenDown},
		{phaseWait, yes, yes, never, walIsFinal},
		{phaseRevert, yes, yes, never, walIsFinal},
		{phaseProbe, yes, yes, atOnce, walIsFinal},
		{phaseVerify, yes, yes, atOnce, walIsFinal},
		{phaseRelieve, yes, yes, atOnce, takenDown},
		{phaseEpoch, yes, yes, never, takenDown},
		{phaseRejoin, no, no, never, takenDown},
		{phaseRestart, yes, yes, never, noRule}, // This phase is the rollback of START UPGRADE.
	},
	OpExternal: {
		{phaseRelieve, no, yes, atOnce, mayReturn},
		{phaseEpoch, no, yes, never, noRule},
	},
}

// rule returns the row of phaseTable for o's current phase, and whether there is one. Without a row, as
// for a kind in the journal that this version does not know, no session may write.
func (o *operation) rule() (phaseRule, bool) {
	for _, r := range phaseTable[o.Kind] {
		if r.phase == o.Phase {
			return r, true
		}
	}
	return phaseRule{phase: o.Phase, holdsWrites: true, hidesPrimary: true}, false
}

// holdsWrites reports whether sessions must wait with their writes.
func (o *operation) holdsWrites() bool {
	r, _ := o.rule()
	return r.holdsWrites && !o.Standby
}

// hidesPrimary reports whether o leaves the cluster without a usable primary in its current phase.
func (o *operation) hidesPrimary() bool {
	r, _ := o.rule()
	return r.hidesPrimary && !o.Standby
}

// whenAbortable says when o can be aborted.
func (o *operation) whenAbortable() abortRule {
	r, _ := o.rule()
	return r.abort
}

// abortsIfPrimaryReturns reports whether o is still early enough to be aborted when From comes back.
func (o *operation) abortsIfPrimaryReturns() bool {
	r, _ := o.rule()
	return r.from == mayReturn
}

// hasTakenDownFrom reports whether o has begun to stop From, and is not being rolled back.
func (o *operation) hasTakenDownFrom() bool {
	r, _ := o.rule()
	return r.from == takenDown || r.from == walIsFinal
}

// provesFinalWAL reports whether no process can write, so that the WAL ends where From has stopped.
func (o *operation) provesFinalWAL() bool {
	r, _ := o.rule()
	return r.from == walIsFinal
}
