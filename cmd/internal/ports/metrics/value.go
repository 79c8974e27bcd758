package metrics

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// toFloat converts a view's value to a sample. Times become seconds since 1970, durations become
// seconds, and LSNs become bytes. It returns false for NULL, a zero time and a string that is not a
// number.
func toFloat(value any) (float64, bool) {
	switch v := value.(type) {
	case int:
		return float64(v), true
	case int64:
		return float64(v), true
	case uint64:
		return float64(v), true
	case float64:
		return v, true
	case bool:
		return boolToFloat(v), true
	case time.Duration:
		return v.Seconds(), true
	case time.Time:
		return float64(v.UnixMilli()) / 1000, !v.IsZero()
	case string:
		if at, err := cluster.ParseLSN(v); err == nil {
			return float64(at), true
		}
		f, err := strconv.ParseFloat(v, 64)
		return f, err == nil
	}
	return 0, false
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// labelValue converts a view's value to a label value, which must be valid UTF-8. NULL becomes "",
// which Prometheus treats as an absent label.
func labelValue(value any) string {
	switch v := value.(type) {
	case nil:
		return ""
	case string:
		return strings.ToValidUTF8(v, "\uFFFD")
	}
	return fmt.Sprint(value)
}
