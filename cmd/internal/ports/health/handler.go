package health

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/config/sections"
	"github.com/pgherd/pgherd/internal/sleep"
)

// Process reports the health of pgherd itself.
type Process interface {
	Alive(ctx context.Context) error // Alive returns an error if an event loop does not respond.
	Accepts() bool                   // Accepts reports whether new clients are accepted.
}

// livenessTimeout is how long the event loops may take to respond.
const livenessTimeout = 5 * time.Second

type handler struct {
	topology   *cluster.Topology
	readyIfAny []Cluster // readyIfAny lists the clusters of which one must be usable for /readyz.
	process    Process
	resolver   resolver
}

// Cluster is a PostgreSQL cluster that can be checked.
type Cluster struct {
	Name     string
	Topology *cluster.Topology
}

// Handle registers the health check paths with mux: those of each cluster below /clusters/NAME, and those
// of the first cluster also without that prefix.
func Handle(mux *http.ServeMux, clusters []Cluster, p Process) {
	(&handler{topology: clusters[0].Topology, readyIfAny: clusters, process: p}).register(mux)
	for _, c := range clusters {
		own, prefix := http.NewServeMux(), "/clusters/"+c.Name
		(&handler{topology: c.Topology, readyIfAny: []Cluster{c}, process: p}).register(own)
		mux.Handle(prefix+"/", http.StripPrefix(prefix, own))
	}
}

func (h *handler) register(mux *http.ServeMux) {
	mux.HandleFunc("/healthz", h.alive)
	mux.HandleFunc("/liveness", h.alive)
	mux.HandleFunc("/readyz", h.ready)
	for path, passes := range checks() {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) { h.check(w, r, passes) })
	}
	mux.HandleFunc("/patroni", func(w http.ResponseWriter, r *http.Request) {
		h.check(w, r, func(nodeFacts) bool { return true })
	})
	mux.HandleFunc("/cluster", h.cluster)
}

func (h *handler) alive(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), livenessTimeout)
	defer cancel()
	if err := h.process.Alive(ctx); err != nil {
		writeText(w, http.StatusServiceUnavailable, "an event loop does not respond: "+err.Error())
		return
	}
	writeText(w, http.StatusOK, "ok")
}

// firstCheckGrace is how long an answer may wait for a node's first health check.
const firstCheckGrace, firstCheckPollInterval = 2 * time.Second, 10 * time.Millisecond

// awaitFirstChecks keeps a restart from looking like an outage. The new process has no primary until it has checked the nodes.
func (h *handler) awaitFirstChecks(ctx context.Context) {
	unchecked := func(n cluster.NodeState) bool {
		return n.Status == cluster.Waiting && time.Since(n.Since).Abs() < firstCheckGrace
	}
	starting := func(s *cluster.Snapshot) bool {
		return s.Primary == cluster.NoNode && slices.ContainsFunc(s.Nodes, unchecked)
	}
	for starting(h.topology.Current()) && sleep.For(ctx, firstCheckPollInterval) {
	}
}

// ready succeeds if pgherd accepts clients and at least one node can serve them.
func (h *handler) ready(w http.ResponseWriter, r *http.Request) {
	h.awaitFirstChecks(r.Context())
	switch {
	case !h.process.Accepts():
		writeText(w, http.StatusServiceUnavailable, "shutting down")
	case h.topology.Current().PrimaryHidden:
		writeText(w, http.StatusServiceUnavailable, "this member cannot reach a majority of its fleet, or was removed from the fleet")
	case !slices.ContainsFunc(h.readyIfAny, Cluster.serves):
		writeText(w, http.StatusServiceUnavailable, "no node is in service")
	default:
		writeText(w, http.StatusOK, "ok")
	}
}

// serves reports whether a node of the cluster can serve clients.
func (c Cluster) serves() bool {
	snap := c.Topology.Current()
	return slices.ContainsFunc(snap.Nodes, func(n cluster.NodeState) bool {
		f := factsOf(c.Topology, snap, n)
		return f.isServingPrimary() || f.isReadableStandby()
	})
}

// check succeeds if any of the request's target nodes passes. The response describes that node, or the
// first target if none passes.
func (h *handler) check(w http.ResponseWriter, r *http.Request, passes func(nodeFacts) bool) {
	lag, limited, err := parseMaxLag(r)
	if err != nil {
		writeText(w, http.StatusBadRequest, err.Error())
		return
	}
	h.awaitFirstChecks(r.Context())
	snap := h.topology.Current()
	nodes, err := h.targetNodes(r, snap)
	if err != nil {
		writeText(w, http.StatusServiceUnavailable, err.Error())
		return
	}
	if len(nodes) == 0 {
		writeText(w, http.StatusNotFound, "no such node")
		return
	}
	// A balancer that checks all nodes sends its clients to pgherd itself, so the check must fail while
	// pgherd accepts no clients.
	closed := !h.process.Accepts() && !r.URL.Query().Has("node") && len(nodes) >= len(snap.ConfiguredNodes())
	status, reported := http.StatusServiceUnavailable, factsOf(h.topology, snap, nodes[0])
	for _, n := range nodes {
		f := factsOf(h.topology, snap, n)
		f.maxLag, f.hasMaxLag, f.wantedState = lag, limited, r.URL.Query().Get("replication_state")
		if passes(f) && !wantsTag(r) && !closed {
			status, reported = http.StatusOK, f
			break
		}
	}
	writeJSON(w, status, newNodeDocument(reported, h.topology.Position(reported.ID).Load().LSN))
}

// wantsTag reports whether a check requires one of Patroni's tags. Such a check fails, because pgherd's
// nodes have no tags. Patroni ignores tags on the paths for the primary.
func wantsTag(r *http.Request) bool {
	if slices.Contains([]string{"/", "/primary", "/master", "/leader", "/read-write", "/patroni", "/readiness"}, r.URL.Path) {
		return false
	}
	for key := range r.URL.Query() {
		if strings.HasPrefix(key, "tag_") {
			return true
		}
	}
	return false
}

// parseMaxLag parses the parameter ?lag=, which is a number of bytes or a size with a unit.
func parseMaxLag(r *http.Request) (lag config.Size, limited bool, err error) {
	text := r.URL.Query().Get("lag")
	if text == "" {
		return 0, false, nil
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 0 {
		return config.Size(n), true, nil
	}
	if lag, err = sections.ParseSize(text); err != nil {
		return 0, false, fmt.Errorf("invalid lag %q: expected a number of bytes, or a size such as 16MB", text)
	}
	return lag, true, nil
}

func (h *handler) cluster(w http.ResponseWriter, _ *http.Request) {
	snap := h.topology.Current()
	doc := clusterDocument{Pause: snap.FailoverPaused}
	for _, n := range snap.ConfiguredNodes() {
		doc.Members = append(doc.Members, newMemberDocument(factsOf(h.topology, snap, n)))
	}
	writeJSON(w, http.StatusOK, doc)
}

func writeText(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = fmt.Fprintln(w, text)
}

func writeJSON(w http.ResponseWriter, status int, doc any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(doc)
}

// targetNodes returns the nodes that a check applies to: the node that ?node= names, or else the nodes
// at the local address of the request, or else all nodes. It fails if the address could belong to a
// node whose host name does not resolve.
func (h *handler) targetNodes(r *http.Request, snap *cluster.Snapshot) ([]cluster.NodeState, error) {
	if name := r.URL.Query().Get("node"); name != "" {
		return filterNodes(snap.Nodes, func(n cluster.NodeState) bool {
			return slices.Contains([]string{strconv.Itoa(int(n.ID)), n.Name, n.Host, n.Address()}, name)
		}), nil
	}
	local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if !ok {
		return snap.Nodes, nil
	}
	var resolveErr error
	localNodes := filterNodes(snap.ConfiguredNodes(), func(n cluster.NodeState) bool {
		addresses, known := h.resolver.addresses(r.Context(), n.Host)
		if !known && n.PGUp {
			resolveErr = fmt.Errorf("could not resolve the host name of node %d; select a node with ?node=", n.ID)
		}
		return slices.ContainsFunc(addresses, local.IP.Equal)
	})
	if len(localNodes) > 0 {
		return localNodes, nil
	}
	return snap.Nodes, resolveErr
}

func filterNodes(nodes []cluster.NodeState, wanted func(cluster.NodeState) bool) (matches []cluster.NodeState) {
	for _, n := range nodes {
		if wanted(n) {
			matches = append(matches, n)
		}
	}
	return matches
}
