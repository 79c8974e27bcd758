// Package histogram counts durations in the buckets of a Prometheus native histogram with schema 3.
// There are eight buckets for each doubling, so a percentile is at most 9% too high.
package histogram

import (
	"math"
	"time"
)

const (
	Schema             = 3 // Schema is the schema number of the native histogram.
	bucketsPerDoubling = 1 << Schema
	minExponent        = -20 // The first bucket ends at 2^minExponent seconds, about a microsecond.
	maxExponent        = 10  // The last bucket begins at 2^maxExponent seconds, about 17 minutes.
	buckets            = (maxExponent-minExponent)*bucketsPerDoubling + 2
)

// Histogram counts durations. The zero value is empty. It is not safe for concurrent use.
type Histogram struct {
	counts [buckets]uint64
	Count  uint64
	Sum    time.Duration
}

// Observe counts d. It does not allocate.
func (h *Histogram) Observe(d time.Duration) {
	h.counts[bucketOf(d)]++
	h.Count++
	h.Sum += d
}

// bucketOf computes the bucket of d from the exponent and fraction bits of its floating-point value.
func bucketOf(d time.Duration) int {
	if d <= time.Microsecond/2 {
		return 0
	}
	bits := math.Float64bits(d.Seconds())
	exponent, fraction := int(bits>>52)-1023, bits&(1<<52-1)
	i := (exponent - minExponent) * bucketsPerDoubling
	for _, end := range [bucketsPerDoubling]uint64{ // These are the fraction bits of 2^(n/8) for n from 0 to 7.
		0x0, 0x172b83c7d517b, 0x306fe0a31b715, 0x4bfdad5362a27, 0x6a09e667f3bcd, 0x8ace5422aa0db, 0xae89f995ad3ad, 0xd5818dcfba487} {
		if fraction <= end {
			break
		}
		i++
	}
	return min(max(i, 0), buckets-1)
}

// Add adds the observations of o to h.
func (h *Histogram) Add(o *Histogram) {
	for i, n := range o.counts {
		h.counts[i] += n
	}
	h.Count += o.Count
	h.Sum += o.Sum
}

// Since returns the observations made since before, which is an earlier copy of h.
func (h *Histogram) Since(before *Histogram) Histogram {
	d := *h
	for i, n := range before.counts {
		d.counts[i] -= n
	}
	d.Count -= before.Count
	d.Sum -= before.Sum
	return d
}

// Mean returns the mean duration, or 0 if h is empty.
func (h *Histogram) Mean() time.Duration { return h.Sum / time.Duration(max(1, h.Count)) }

// Quantile returns an upper bound for the q-quantile, or 0 if h is empty.
func (h *Histogram) Quantile(q float64) time.Duration {
	rank, seen := uint64(math.Ceil(q*float64(h.Count))), uint64(0)
	for i, n := range h.counts {
		seen += n
		if n > 0 && seen >= rank {
			return time.Duration(math.Exp2(float64(i)/bucketsPerDoubling+minExponent) * float64(time.Second))
		}
	}
	return 0
}

// UpTo returns the number of durations of at most 2^exponent seconds.
func (h *Histogram) UpTo(exponent int) (n uint64) {
	for _, count := range h.counts[:(exponent-minExponent)*bucketsPerDoubling+1] {
		n += count
	}
	return n
}

// Native returns the counts of the non-empty buckets, keyed by Prometheus bucket index for schema 3.
func (h *Histogram) Native() map[int]int64 {
	counts := map[int]int64{}
	for i, n := range h.counts {
		if n > 0 {
			counts[i+minExponent*bucketsPerDoubling] = int64(n)
		}
	}
	return counts
}
