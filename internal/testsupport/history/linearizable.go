package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// registers returns a model in which each key is an independent register. A history is linearizable if
// it is linearizable for every key (Herlihy and Wing, 1990).
func registers() porcupine.Model {
	return porcupine.Model{
		Init:      func() any { return int64(0) },
		Partition: byKey,
		Step: func(state, input, output any) (bool, any) {
			if o := input.(Op); o.Kind == Write {
				return true, o.Version
			}
			return output.(int64) == state.(int64), state
		},
	}
}

func byKey(all []porcupine.Operation) [][]porcupine.Operation {
	keys := map[int][]porcupine.Operation{}
	for _, o := range all {
		key := o.Input.(Op).Key
		keys[key] = append(keys[key], o)
	}
	parts := make([][]porcupine.Operation, 0, len(keys))
	for _, part := range keys {
		parts = append(parts, part)
	}
	return parts
}

// Linearizable reports whether every read returned the version that was newest at some moment between
// its call and its return. known is false if the check did not finish within limit.
func Linearizable(ops []Op, limit time.Duration) (ok, known bool) {
	list := make([]porcupine.Operation, 0, len(ops))
	for _, o := range ops {
		list = append(list, porcupine.Operation{ClientId: o.Client, Input: o, Output: o.Version,
			Call: int64(o.Call), Return: int64(o.Return)})
	}
	switch porcupine.CheckOperationsTimeout(registers(), list, limit) {
	case porcupine.Ok:
		return true, true
	case porcupine.Illegal:
		return false, true
	}
	return false, false
}

// SeenBy returns all writes and the reads of one client.
func SeenBy(ops []Op, client int) []Op {
	var seen []Op
	for _, o := range ops {
		if o.Kind == Write || o.Client == client {
			seen = append(seen, o)
		}
	}
	return seen
}

// Stale returns the reads that missed a write which had been acknowledged to any client before the read
// started.
func Stale(ops []Op) []Violation { return missedBy(ops, Write, Freshness) }

// missedBy returns the reads that missed the version of an operation of the given kind that had ended before them.
func missedBy(ops []Op, kind Kind, broken Guarantee) []Violation {
	var acknowledged, reads []Op
	for _, o := range ops {
		if o.Kind == kind {
			acknowledged = append(acknowledged, o)
		}
		if o.Kind == Read {
			reads = append(reads, o)
		}
	}
	slices.SortFunc(acknowledged, func(a, b Op) int { return cmp.Compare(a.Return, b.Return) })
	slices.SortFunc(reads, func(a, b Op) int { return cmp.Compare(a.Call, b.Call) })
	known, next := map[int]int64{}, 0
	var found []Violation
	for _, o := range reads {
		for ; next < len(acknowledged) && acknowledged[next].Return < o.Call; next++ {
			known[acknowledged[next].Key] = max(known[acknowledged[next].Key], acknowledged[next].Version)
		}
		if o.Version < known[o.Key] {
			found = append(found, Violation{broken, o, known[o.Key]})
		}
	}
	return found
}

// Backward returns the reads that showed an older version than any client had read before they started.
func Backward(ops []Op) []Violation { return missedBy(ops, Read, MonotonicReads) }
