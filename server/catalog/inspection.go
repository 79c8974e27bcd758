package catalog

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// A read of the catalog can be far off, because the catalog is large or other databases come first. Instead of keeping
// its connection until then, a session first inspects the objects that it has named. If they run no code, the read has
// nothing to tell it.

const (
	maxInspectedNames = 100
	maxInspections    = 1000 // maxInspections limits the results that are remembered for one database.
)

// inspectionOf returns a function that composes the query for the objects of statements, and a short text that
// identifies it. key is "" if there is no such query.
func inspectionOf(statements []*sqlparse.Facts) (query func() string, key string) {
	var tables [][2]string
	var others []string
	for _, f := range statements {
		if routing.CallsCode(f) || f.Kind == sqlparse.DDL {
			return nil, ""
		}
		for _, t := range f.Tables {
			tables = append(tables, [2]string{t.Schema, t.Name})
		}
		for _, called := range f.Functions {
			others = append(others, called.Name)
		}
		for _, n := range f.IndirectCalls {
			others = append(others, n.Name)
		}
		if len(f.Fields) > 0 {
			others = append(others, ".")
		}
	}
	slices.Sort(others)
	others = slices.Compact(others)
	key = fmt.Sprintf("%+q %+q", tables, others)
	// The meaning of other characters than plain ASCII depends on the client's settings.
	if len(statements) == 0 || len(tables)+len(others) > maxInspectedNames || strings.ContainsAny(key, `\'`) {
		return nil, ""
	}
	return func() string { return sql.CatalogInspection(tables, others) }, key
}

// inspection is the result of sql.CatalogInspection. It is valid for as long as a check is.
type inspection struct {
	harmless bool
	at       time.Time
}

// inspected returns the result of a recent inspection.
func (e *Entry) inspected(key string, now time.Time) (harmless, known bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	result := e.inspections[key]
	return result.harmless, now.Sub(result.at) < minCheckInterval && !e.known.ddl.endedAfter(result.at)
}

func (e *Entry) addInspection(key string, result inspection) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.inspections == nil || len(e.inspections) >= maxInspections {
		e.inspections = map[string]inspection{}
	}
	e.inspections[key] = result
}

// worthInspecting reports whether sessions that keep their connections until the next read could exhaust a pool.
func (e *Entry) worthInspecting(node cluster.NodeID, now time.Time) bool {
	if e.Trusted(node, now) && !e.Snapshot().HasUnknownCode() { // The other sessions do not wait.
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	// If the first session of hundreds of databases inspected its objects, their reads would only come later.
	return e.largeLocked() || (e.queuedLocked() && len(e.waiters) > 0)
}

// quickReadTime is how long sessions wait for a routine check that probably needs no hashes, before they inspect.
const quickReadTime = 200 * time.Millisecond

// expectsQuickRead reports whether a session spares itself an inspection by waiting for the requested read.
func (e *Entry) expectsQuickRead(node cluster.NodeID, now time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	k := &e.known
	return !e.Trusted(node, now) && k.read.Watched && k.isRoutine() && now.Sub(k.requested) < quickReadTime
}

func (e *Entry) largeLocked() bool { return e.large.Load() || e.known.read.Large }
func (e *Entry) queuedLocked() bool {
	return !e.reading && len(e.cache.readerSlots) == maxCatalogReaders
}

// ReadIsFarOff reports whether the catalog is large, or has to wait for the reads of other databases.
func (e *Entry) ReadIsFarOff() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.largeLocked() || e.queuedLocked()
}
