package pool

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A session is pinned to its server connection while it has state that cannot be moved, such as a
// temporary table or an advisory lock. To keep pinned sessions from starving the others, up to
// max_pinned of their connections do not count toward the pool's size.

// PinHolder describes a session that keeps its server connection between transactions.
type PinHolder struct {
	Client      uint64 // Client is the client's ID.
	Application string // Application is the application_name, or "".
	Address     string // Address is the client's address, or "".
	Reason      string

	since time.Time
}

func (h PinHolder) String() string {
	text := fmt.Sprint("client ", h.Client)
	if about := strings.Join(slices.DeleteFunc([]string{h.Application, h.Address}, func(s string) bool { return s == "" }), ", "); about != "" {
		text += " (" + about + ")"
	}
	return text
}

// PinReason returns the reason last passed to Pin, or "" if c is not pinned. Only the session that
// holds c may call it.
func (c *Conn) PinReason() string { return c.pinHolder.Reason }

// PinnedSince returns the time of the last call of Pin. Only the session that holds c may call it.
func (c *Conn) PinnedSince() time.Time { return c.pinHolder.since }

// Pin records that the session that holds c is pinned to it. The pin ends when c is released or
// discarded.
func (p *Pool) Pin(c *Conn, h PinHolder) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.pinHolder.Reason == "" {
		c.pinnedIndex = len(p.pinned)
		p.pinned = append(p.pinned, c)
	}
	h.since = time.Now()
	c.pinHolder = h
	if p.waiters.len() > 0 {
		p.growLocked(c.Socket.Loop())
	}
}

func (p *Pool) unpinLocked(c *Conn) {
	if c.pinHolder.Reason == "" {
		return
	}
	last := p.pinned[len(p.pinned)-1]
	p.pinned[c.pinnedIndex], last.pinnedIndex = last, c.pinnedIndex
	p.pinned[len(p.pinned)-1] = nil
	p.pinned = p.pinned[:len(p.pinned)-1]
	c.pinHolder = PinHolder{}
}

// pinnedAllowanceLocked returns how many extra connections the pool may open to make up for pinned
// ones.
func (p *Pool) pinnedAllowanceLocked() int { return min(len(p.pinned), p.limits.MaxPinned) }

// maxHoldersListed is the number of sessions that DescribePinHolders lists for each reason.
const maxHoldersListed = 5

// DescribePinHolders lists the sessions that are pinned to connections of the pool, grouped by reason.
// It returns "" if there are none.
func (p *Pool) DescribePinHolders() string {
	p.mu.Lock()
	all := make([]PinHolder, 0, len(p.pinned))
	for _, c := range p.pinned {
		all = append(all, c.pinHolder)
	}
	p.mu.Unlock()
	slices.SortFunc(all, func(a, b PinHolder) int {
		return cmp.Or(strings.Compare(a.Reason, b.Reason), cmp.Compare(a.Client, b.Client))
	})
	var reasons []string
	for len(all) > 0 {
		n := slices.IndexFunc(all, func(h PinHolder) bool { return h.Reason != all[0].Reason })
		if n < 0 {
			n = len(all)
		}
		reasons, all = append(reasons, describeHolders(all[:n])), all[n:]
	}
	return strings.Join(reasons, "; ")
}

// describeHolders formats sessions with the same pin reason, for example "advisory lock: client 3
// (psql, 10.0.0.7:4711), client 7".
func describeHolders(holders []PinHolder) string {
	var names []string
	for _, h := range holders[:min(len(holders), maxHoldersListed)] {
		names = append(names, h.String())
	}
	text := holders[0].Reason + ": " + strings.Join(names, ", ")
	if more := len(holders) - maxHoldersListed; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
