package stats

import (
	"math/rand/v2"

	"github.com/pgherd/pgherd/internal/histogram"
	"github.com/pgherd/pgherd/routing"
)

// sampledReads is how many of a node's reads one event loop keeps in a period.
const sampledReads = 128

// NodeReads describes the reads that one node has finished in a period.
type NodeReads struct {
	Times  histogram.Histogram
	Errors uint64
	Sample []routing.Timing // Sample is a random choice of the reads.

	candidates int
}

// Reads collects one event loop's reads for the balancer. It is indexed by node.
type Reads []NodeReads

// Sampling says whether a read is shown to the balancer.
type Sampling int

const (
	SampleRandomly Sampling = iota
	SampleAlways
	SampleNever
)

// Record counts a read that has ended.
func (r *Reads) Record(t routing.Timing, how Sampling) {
	for len(*r) <= int(t.Node) {
		*r = append(*r, NodeReads{})
	}
	n := &(*r)[t.Node]
	n.Times.Observe(t.Took)
	if t.Outcome == routing.Failed {
		n.Errors++
	}
	if how == SampleNever {
		return
	}
	// Reads that must be kept follow the random ones.
	switch kept := min(n.candidates, sampledReads); {
	case how == SampleAlways:
		n.Sample = append(n.Sample, t)
		return
	case kept < sampledReads:
		n.Sample = append(n.Sample, t)
		n.Sample[kept], n.Sample[len(n.Sample)-1] = t, n.Sample[kept]
	default:
		if i := rand.IntN(n.candidates + 1); i < sampledReads {
			n.Sample[i] = t
		}
	}
	n.candidates++
}
