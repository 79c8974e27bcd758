package cluster

import "time"

// A console command has one event for its start and one for its end. Events never change, because the members of a
// fleet exchange only new ones.

// Outcome says how a command has ended.
type Outcome string

const (
	Succeeded Outcome = "succeeded"
	Failed    Outcome = "failed"
	Canceled  Outcome = "canceled"
)

// Command has the details of an EventCommand. Releases before 0.5.0 neither record nor pass them on.
type Command struct {
	Client  string  `json:"Client,omitempty"` // Client is the address that the command came from.
	Value   string  `json:"Value,omitempty"`  // Value is what the command sets, or *** if that is secret.
	Start   uint64  `json:"Start,omitempty"`  // Start is, in the end event, the Sequence of the start event.
	Outcome Outcome `json:"Outcome,omitempty"`
	Job     *Job    `json:"Job,omitempty"` // Job is nil unless the command runs in the background.
}

// Job is a command that runs in the background.
type Job struct {
	ID        int       `json:"ID"`
	Statement string    `json:"Statement"`
	User      string    `json:"User"`
	Member    string    `json:"Member,omitempty"`
	Since     time.Time `json:"Since"`
	Ended     time.Time `json:"Ended,omitzero"`
	State     string    `json:"State"`             // State is running, unknown, or an Outcome.
	Message   string    `json:"Message,omitempty"` // Message is the last report of progress.
	Error     string    `json:"Error,omitempty"`
	Code      string    `json:"Code,omitempty"` // Code and Hint belong to Error.
	Hint      string    `json:"Hint,omitempty"`
}

// onlyConfirms reports whether e says no more than that a command has succeeded. It has no Number of its own.
func (e Event) onlyConfirms() bool { return e.Command.Outcome == Succeeded }

// WithOutcomes returns the events as users see them: the start of a command has its outcome, and only a failure is an
// event of its own.
func (events *Events) WithOutcomes() (shown []Event) {
	type key struct {
		source   Source
		sequence uint64
	}
	index := map[key]int{}
	for _, e := range events.List() {
		if i, found := index[key{e.Source, e.Command.Start}]; found {
			shown[i].Command.Outcome = e.Command.Outcome
		}
		if !e.onlyConfirms() {
			index[key{e.Source, e.Sequence}], shown = len(shown), append(shown, e)
		}
	}
	return shown
}
