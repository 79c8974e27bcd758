package livesql

import (
	"cmp"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
)

// position is a value of a column that has Position set. Clients know its type as text, but it is ordered like
// PostgreSQL's pg_lsn. A function that computes other text from it returns an ordinary string.
type position string

// plain returns a position as a string, and any other value unchanged.
func plain(v any) any {
	if p, ok := v.(position); ok {
		return string(p)
	}
	return v
}

// compareText orders two values of type text.
func compareText(a, b any) int {
	x, isString := a.(string)
	if y, bothAre := b.(string); isString && bothAre {
		return strings.Compare(x, y)
	}
	x, y := plain(a).(string), plain(b).(string)
	first, firstErr := cluster.ParseLSN(x)
	second, secondErr := cluster.ParseLSN(y)
	if firstErr != nil || secondErr != nil {
		return strings.Compare(x, y)
	}
	return cmp.Compare(first, second)
}
