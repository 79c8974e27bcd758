package report

// Procedure is a way to recover a node. The members of a fleet send each other its number.
type Procedure int

const (
	Undecided Procedure = iota // Undecided asks for the cheapest procedure that works.
	Follow                     // Follow starts the node as a standby. Its WAL is a prefix of the primary's.
	Rewind                     // Rewind runs pg_rewind, which discards the WAL that only the node has.
	Rebuild                    // Rebuild replaces the data directory with a base backup.
	TwoStage                   // TwoStage runs the configured scripts. Only an administrator can choose it.
)

func (p Procedure) String() string {
	return [...]string{"undecided", "follow", "rewind", "rebuild", "two_stage"}[p]
}
