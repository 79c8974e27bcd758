package metrics

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

const (
	gauge   = prometheus.GaugeValue
	counter = prometheus.CounterValue

	micro = 1e-6
)

// aggregation says how rows with the same label values are combined.
type aggregation int

const (
	aggregateSum aggregation = iota
	aggregateMax
)

// series is a metric that is read from a view of the console. A row whose value is NULL yields no
// sample.
type series struct {
	name   string
	kind   prometheus.ValueType
	view   string
	labels string // labels is a space-separated list of "column", "label=column" or "label='constant'".
	// value is a numeric column. "column=word|word" yields 1 for a match and 0 otherwise, and "" yields
	// 1 for each row.
	value     string
	where     string  // where filters the rows: "column=word", "column" (not NULL), "!column" (NULL), or "" (all rows).
	scale     float64 // scale multiplies the value. 0 means no scaling.
	aggregate aggregation
	help      string
}

// label is a label's name and the source of its value: a column or a constant.
type label struct{ name, column, constant string }

func (s series) parseLabels() (list []label) {
	for word := range strings.FieldsSeq(s.labels) {
		name, from, renamed := strings.Cut(word, "=")
		switch {
		case !renamed:
			list = append(list, label{name: name, column: name})
		case from[0] == '\'':
			list = append(list, label{name: name, constant: strings.Trim(from, "'")})
		default:
			list = append(list, label{name: name, column: from})
		}
	}
	return list
}

func (s series) desc() *prometheus.Desc {
	var names []string
	for _, l := range s.parseLabels() {
		names = append(names, l.name)
	}
	return prometheus.NewDesc(s.name, s.help, names, nil)
}
