package server

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/report"
)

// Siblings are the other processes that serve clients as the same pgherd: the members of its fleet, and the other
// process of a takeover. Whatever pgherd does to one client because of another is a SiblingRequest, so that it makes
// no difference which processes the two have reached.
type Siblings interface {
	Exist() bool // Exist must not block.
	// Ask has all siblings call AnswerSibling. After an error, the reply covers those that have answered.
	Ask(context.Context, SiblingRequest) (SiblingReply, error)
}

// SiblingRequest has one field set besides Cluster. Other versions read its JSON, and ignore what they do not know.
type SiblingRequest struct {
	Cluster string `json:"Cluster"`

	DDL          *DDL            `json:"DDL,omitempty"`
	FindClient   uint32          `json:"FindClient,omitempty"` // FindClient, Cancel and Terminate are process IDs.
	Cancel       uint32          `json:"Cancel,omitempty"`
	Terminate    uint32          `json:"Terminate,omitempty"`
	CountClients string          `json:"CountClients,omitempty"` // CountClients and CloseIdle are databases on the nodes.
	CloseIdle    string          `json:"CloseIdle,omitempty"`
	FreeSlot     *pool.SlotLimit `json:"FreeSlot,omitempty"`
	Backends     bool            `json:"Backends,omitempty"` // Backends asks for the process IDs in use on the primary.
	Concurrent   *ConcurrentDDL  `json:"Concurrent,omitempty"`
	CloseKept    bool            `json:"CloseKept,omitempty"` // CloseKept asks for catalog.Cache.CloseKept.
}

// SiblingReply is the result of a SiblingRequest.
type SiblingReply struct {
	Count         int    `json:"Count,omitempty"`         // Count is the number of clients or connections concerned.
	InTransaction int    `json:"InTransaction,omitempty"` // InTransaction is the part of CountClients that is busy.
	User          string `json:"User,omitempty"`          // User is the result of FindClient.

	Backends []uint32 `json:"Backends,omitempty"`
}

// Plus combines the replies of two processes.
func (r SiblingReply) Plus(other SiblingReply) SiblingReply {
	return SiblingReply{r.Count + other.Count, r.InTransaction + other.InTransaction, cmp.Or(r.User, other.User),
		slices.Concat(r.Backends, other.Backends)}
}

// siblingTimeout limits every request but DDL.
const siblingTimeout = 5 * time.Second

// backendsTimeout limits the question that only spares a check of the catalog.
const backendsTimeout = 100 * time.Millisecond

// SetSiblings connects the Servers of all clusters to their siblings. It must be called before Run.
func (s *Server) SetSiblings(siblings Siblings) {
	s.siblings = siblings
	for _, each := range s.servers {
		each.cluster.pools.FreeSlotsElsewhere(func(ctx context.Context, limit pool.SlotLimit) bool {
			ctx, cancel := context.WithTimeout(ctx, siblingTimeout)
			defer cancel()
			reply, _ := siblings.Ask(ctx, SiblingRequest{Cluster: each.name, FreeSlot: &limit}) // One slot suffices.
			return reply.Count > 0
		})
	}
}

// SeparateIDs keeps the IDs of this process's clients apart from those of the other members of a fleet. rank is the
// member's position among them. Session IDs begin in a random range, so that they also differ from those of an
// earlier run. It must be called before Run.
func (s *Server) SeparateIDs(rank int) {
	s.lastSessionID.Store((100_000 + rand.Uint64N(900_000)) * report.ClientIDRange)
	s.cancels.UseRange(rank)
}

// AnswerSibling executes a request for the clients of this process.
func (s *Server) AnswerSibling(ctx context.Context, r SiblingRequest) (reply SiblingReply, err error) {
	s = s.Cluster(r.Cluster)
	switch {
	case s == nil: // This process has no clients of that cluster.
	case r.DDL != nil:
		s.applyDDL(*r.DDL)
	case r.CountClients != "":
		return s.countClientsIn(ctx, r.CountClients, nil)
	case r.CloseIdle != "":
		s.cluster.closeOwnConns(r.CloseIdle)
	case r.CloseKept:
		s.cluster.catalogs.CloseKept()
	case r.Concurrent != nil:
		reply.Backends = s.applyConcurrentDDL(context.WithoutCancel(ctx), *r.Concurrent, pool.Key{}) // The statement is sent anyway.
	case r.Backends:
		reply.Backends = s.cluster.pools.Backends(s.cluster.topology.Published().Primary)
	case r.FreeSlot != nil:
		if s.cluster.pools.FreeSlot(*r.FreeSlot) {
			reply.Count = 1
		}
	default:
		reply = s.signalClient(s.cluster, r)
	}
	return reply, err
}

// siblingBackends returns the process IDs that the siblings use on the primary, as far as they answer.
func (s *Server) siblingBackends(ctx context.Context, _ cluster.NodeID) []uint32 {
	if !s.hasSiblings() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, backendsTimeout)
	defer cancel()
	reply, _ := s.siblings.Ask(ctx, SiblingRequest{Cluster: s.name, Backends: true})
	return reply.Backends
}

func (a *admission) hasSiblings() bool { return a.siblings != nil && a.siblings.Exist() }

// askSiblings waits off the event loop for the siblings' reply. It omits those that do not answer, because their
// clients are gone or cannot go on.
func (s *session) askSiblings(t *reactor.Task, r SiblingRequest) (reply SiblingReply) {
	w, timeout := s.worker, siblingTimeout
	if !w.admission.hasSiblings() {
		return reply
	}
	r.Cluster = s.cluster.name
	if r.DDL != nil {
		timeout = announceTimeout
	}
	t.Await(func() {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		var err error
		reply, err = w.admission.siblings.Ask(ctx, r)
		if err != nil && r.DDL != nil {
			w.log.Warn("could not announce DDL to all pgherd processes", "database", r.DDL.Database, "error", err)
		}
	})
	if ex := s.exchange; ex != nil && ex.task == t {
		ex.progress.yielded = true
		ex.awaitResume()
	}
	return reply
}
