package catalog

import "time"

// A statement that may run DDL through a function counts as DDL, which keeps all reads on the primary until a check.
// Some applications run such a statement all the time, and it changes something once a day or never. After a few false
// alarms in a row, its changes are therefore left to the regular checks, like those that bypass pgherd.

const (
	maxFalseAlarms = 3
	// maxSuspects limits the statements with false alarms. Further ones raise no alarm.
	maxSuspects = 64
	// suspectLifetime is how long a statement must have been out of use before it may raise alarms again.
	suspectLifetime = 10 * time.Minute
)

// falseAlarms is keyed by sqlparse.Redefinition.Suspect.
type falseAlarms map[string]suspect

type suspect struct {
	alarms int
	usedAt time.Time
}

// heeds records a run of a statement, and reports whether it counts as DDL.
func (f falseAlarms) heeds(id string, now time.Time) bool {
	s, known := f[id]
	if !known && len(f) >= maxSuspects {
		for other, each := range f {
			if now.Sub(each.usedAt) >= suspectLifetime {
				delete(f, other)
			}
		}
	}
	if !known {
		return len(f) < maxSuspects
	}
	if now.Sub(s.usedAt) >= suspectLifetime {
		s.alarms = 0
	}
	f[id] = suspect{s.alarms, now}
	return s.alarms < maxFalseAlarms
}

// judge records whether the catalog has changed after the given statements.
func (f falseAlarms) judge(ids []string, changed bool, now time.Time) {
	for _, id := range ids {
		if changed {
			delete(f, id)
		} else {
			f[id] = suspect{f[id].alarms + 1, now}
		}
	}
}

// Suspect reports whether a statement that may run DDL indirectly counts as DDL. id identifies the statement.
func (e *Entry) Suspect(id string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.known.doubted = true
	return e.known.falseAlarms.heeds(id, time.Now())
}

// Acquit forgets the false alarms of a statement.
func (e *Entry) Acquit(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.known.falseAlarms, id)
}
