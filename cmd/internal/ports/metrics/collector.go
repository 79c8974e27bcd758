package metrics

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Views reads the console's views. A value is nil, a string, a boolean, a number, a time or a duration.
type Views interface {
	Read(ctx context.Context, view string) (columns []string, rows [][]any, err error)
}

// scrapeTimeout limits the time in which a collector reads all of its data.
const scrapeTimeout = 5 * time.Second

// collector reads each view once per scrape, regardless of how many series come from it.
type collector struct {
	views  Views
	byView map[string][]series
	descs  map[string]*prometheus.Desc // descs is keyed by metric name.

	mu        sync.Mutex // mu guards the fields below.
	limiter   *labelLimiter
	overflows map[string]*overflowCounter // overflows is keyed by the series' name and label definitions.
}

func newCollector(views Views, list []series) *collector {
	c := &collector{views: views, byView: map[string][]series{}, descs: map[string]*prometheus.Desc{}, limiter: newLabelLimiter(),
		overflows: map[string]*overflowCounter{}}
	for _, s := range list {
		c.byView[s.view] = append(c.byView[s.view], s)
		if c.descs[s.name] == nil {
			c.descs[s.name] = s.desc()
		}
	}
	return c
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range c.descs {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	all := map[string]viewResult{}
	for view := range c.byView {
		var r viewResult
		r.columns, r.rows, r.err = c.views.Read(ctx, view)
		all[view] = r
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.releaseNames(all)
	for view, r := range all {
		for _, s := range c.byView[view] {
			if r.err != nil {
				out <- prometheus.NewInvalidMetric(c.descs[s.name], r.err)
				continue
			}
			c.collect(s, r.columns, r.rows, out)
		}
	}
}

type viewResult struct {
	columns []string
	rows    [][]any
	err     error
}

// releaseNames makes room for new databases and users by releasing those that the views no longer show.
func (c *collector) releaseNames(all map[string]viewResult) {
	shown := newLabelLimiter()
	for view, result := range all {
		if result.err != nil {
			return
		}
		for _, s := range c.byView[view] {
			r, err := newReader(s, result.columns)
			if err != nil {
				continue
			}
			for _, row := range result.rows {
				if _, labels, ok := r.read(row); ok {
					if known, name := shown.nameIn(r.labels, labels); known != nil {
						known[name] = true
					}
				}
			}
		}
	}
	c.limiter.retain(shown)
}

func (c *collector) collect(s series, columns []string, rows [][]any, out chan<- prometheus.Metric) {
	points, err := c.points(s, columns, rows)
	if err != nil {
		out <- prometheus.NewInvalidMetric(c.descs[s.name], err)
	}
	for _, p := range points {
		out <- prometheus.MustNewConstMetric(c.descs[s.name], s.kind, p.value, p.labels...)
	}
}

// point is the value of a series for one set of label values.
type point struct {
	labels []string
	value  float64
}

// points returns the values of a series. Rows with the same label values are combined.
func (c *collector) points(s series, columns []string, rows [][]any) ([]*point, error) {
	r, err := newReader(s, columns)
	if err != nil {
		return nil, err
	}
	var list []*point
	known, members := map[string]*point{}, map[string]overflowMember{}
	for _, row := range rows {
		value, labels, ok := r.read(row)
		if !ok {
			continue
		}
		key := strings.Join(labels, "\x00")
		if own := key; c.limiter.limit(r.labels, labels) {
			key = strings.Join(labels, "\x00")
			members[own] = overflowMember{key, members[own].value + value}
		}
		p := known[key]
		switch {
		case p == nil:
			p = &point{labels, value}
			known[key] = p
			list = append(list, p)
		case s.aggregate == aggregateMax:
			p.value = max(p.value, value)
		default:
			p.value += value
		}
	}
	if o := c.overflows[s.name+s.labels]; o != nil {
		o.update(members)
		for key, value := range o.left {
			if p := known[key]; p != nil {
				p.value += value
			}
		}
	} else if s.kind == counter && len(members) > 0 {
		c.overflows[s.name+s.labels] = &overflowCounter{members, map[string]float64{}}
	}
	return list, nil
}
