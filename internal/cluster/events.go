package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// EventKind classifies an Event. SHOW POOL_EVENTS prints these values.
type EventKind string

const (
	EventStatus   EventKind = "status"   // EventStatus is a change of a node's status or role.
	EventFailover EventKind = "failover" // EventFailover is a step of a failover or switchover.
	EventRecovery EventKind = "recovery" // EventRecovery is a step of a node's recovery.
	EventHook     EventKind = "hook"     // EventHook is a run of an external command.
	EventCommand  EventKind = "command"  // EventCommand is a command that a user ran in the console.
)

// Event is one entry in the cluster's event history. Text describes the event and its reason in one or
// more lines, and never contains a password.
type Event struct {
	Number   uint64    `json:"Number"` // Number counts the events in this process from 1, without gaps. Add and Merge set it.
	At       time.Time `json:"At"`
	Node     NodeID    `json:"Node"` // Node is NoNode if the event concerns no node or all nodes.
	Kind     EventKind `json:"Kind"`
	Text     string    `json:"Text"`
	Source   Source    `json:"Source"` // Source is the process that recorded the event. Add sets it.
	Sequence uint64    `json:"Place"`  // Sequence counts the events of Source from 1.
	Command  Command   `json:"Command,omitzero"`
}

// Source identifies one run of one member of a fleet. A standalone pgherd uses the zero value.
type Source struct {
	Member    string
	StartedAt int64 // StartedAt is the start time in Unix nanoseconds. It serves only to distinguish runs.
}

// MarshalText encodes s as text, so that a Source can be the key of a JSON object.
func (s Source) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, "%d %s", s.StartedAt, s.Member), nil
}

// UnmarshalText decodes the output of MarshalText.
func (s *Source) UnmarshalText(text []byte) error {
	run, member, _ := strings.Cut(string(text), " ")
	n, err := strconv.ParseInt(run, 10, 64)
	*s = Source{member, n}
	return err
}

// Events is a ring buffer of the most recent events. Its methods are safe for concurrent use and do not
// block. A nil *Events discards all events.
type Events struct {
	size    int
	source  Source
	changed chan struct{} // changed has one slot, which is full if events were added since it was last read.

	mu            sync.Mutex // mu guards the fields below.
	count         uint64     // count is the total number of events ever added.
	lastNumber    uint64
	events        []Event           // events grows to size and is then used as a ring.
	lastSequences map[Source]uint64 // lastSequences has the highest Sequence of each source.
}

// NewEvents returns a buffer for the last size events.
func NewEvents(size int) *Events { return NewSharedEvents(size, Source{}) }

// NewSharedEvents is like NewEvents for the fleet member s, whose buffer also holds the other members'
// events.
func NewSharedEvents(size int, s Source) *Events {
	return &Events{size: size, source: s, changed: make(chan struct{}, 1), lastSequences: map[Source]uint64{}}
}

// Add appends an event and returns its Sequence. If the buffer is full, the event replaces the oldest one.
func (events *Events) Add(e Event) (sequence uint64) {
	if events == nil {
		return 0
	}
	events.mu.Lock()
	defer events.mu.Unlock()
	e.Source, e.Sequence = events.source, events.lastSequences[events.source]+1
	events.append(e)
	return e.Sequence
}

// Merge appends the events from other members, or from earlier runs, that have not been added before.
func (events *Events) Merge(others []Event) {
	if events == nil {
		return
	}
	events.mu.Lock()
	defer events.mu.Unlock()
	for _, e := range others {
		if e.Sequence > events.lastSequences[e.Source] {
			events.append(e)
		}
	}
}

// LastSequences returns the highest Sequence of each source. Another member passes the result to Since.
func (events *Events) LastSequences() map[Source]uint64 {
	if events == nil {
		return nil
	}
	events.mu.Lock()
	defer events.mu.Unlock()
	return maps.Clone(events.lastSequences)
}

// Since returns the oldest events, at most limit of them, that come after the given sequence numbers.
func (events *Events) Since(lastSequences map[Source]uint64, limit int) (missing []Event) {
	for _, e := range events.List() {
		if e.Sequence > lastSequences[e.Source] && len(missing) < limit {
			missing = append(missing, e)
		}
	}
	return missing
}

func (events *Events) append(e Event) {
	events.lastSequences[e.Source] = e.Sequence
	events.count++
	if !e.onlyConfirms() {
		events.lastNumber++
	}
	e.Number = events.lastNumber
	select {
	case events.changed <- struct{}{}:
	default:
	}
	if len(events.events) < events.size {
		events.events = append(events.events, e)
		return
	}
	events.events[int((events.count-1)%uint64(events.size))] = e
}

// Changed returns a channel that is signalled when events are added. It is meant for one receiver.
func (events *Events) Changed() <-chan struct{} { return events.changed }

// List returns the buffered events, oldest first.
func (events *Events) List() []Event {
	if events == nil {
		return nil
	}
	events.mu.Lock()
	defer events.mu.Unlock()
	oldest := 0
	if len(events.events) == events.size {
		oldest = int(events.count % uint64(events.size))
	}
	return slices.Concat(events.events[oldest:], events.events[:oldest])
}
