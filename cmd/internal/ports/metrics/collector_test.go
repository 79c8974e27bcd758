package metrics

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

// fakeView is a source with a single view, named t.
type fakeView struct {
	columns string
	rows    [][]any
}

func (t fakeView) Read(_ context.Context, view string) ([]string, [][]any, error) {
	if view != "t" {
		return nil, nil, errors.New("there is no " + view)
	}
	return strings.Fields(t.columns), t.rows, nil
}

// TestSeries checks that each form of series definition yields the expected values.
func TestSeries(t *testing.T) {
	view := fakeView{"id state n at gone", [][]any{
		{0, "up", 3, time.Unix(100, 5e8), nil},
		{1, "waiting", uint64(4), time.Time{}, nil},
		{2, "down", nil, time.Unix(200, 0), "x"},
		{nil, "a\xff\"b\n", "0/10", 1500 * time.Millisecond, "y"},
	}}
	for _, c := range []struct {
		series
		want string
	}{
		{series{labels: "node=id", value: "n"}, `{node=""} 16, {node="0"} 3, {node="1"} 4`},
		{series{labels: "node=id", value: "n", where: "id"}, `{node="0"} 3, {node="1"} 4`},
		{series{labels: "node=id", value: "state=up|waiting", where: "id"}, `{node="0"} 1, {node="1"} 1, {node="2"} 0`},
		{series{labels: "state", where: "gone=y"}, `{state="a�\"b\n"} 1`},
		{series{labels: "kind='k'", where: "!gone"}, `{kind="k"} 2`},
		{series{value: "n", scale: 0.5}, ` 11.5`},
		{series{value: "n", aggregate: aggregateMax}, ` 16`},
		{series{labels: "node=id", value: "at"}, `{node=""} 1.5, {node="0"} 100.5, {node="2"} 200`},
	} {
		c.name, c.help, c.view, c.kind = "s", "help", "t", gauge
		want := "# HELP s help\n# TYPE s gauge\ns" + strings.ReplaceAll(c.want, ", {", "\ns{") + "\n"
		if err := testutil.CollectAndCompare(newCollector(view, []series{c.series}), strings.NewReader(want)); err != nil {
			t.Errorf("%+v: %v", c.series, err)
		}
	}
}

// TestSeriesThatCannotBeRead checks that a failing view or a missing column affects only the series
// that depend on it.
func TestSeriesThatCannotBeRead(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(newCollector(fakeView{"n", [][]any{{1}}}, []series{
		{name: "a", kind: gauge, view: "t", value: "n", help: "help"},
		{name: "b", kind: gauge, view: "t", value: "m", help: "help"},
		{name: "c", kind: gauge, view: "other", help: "help"},
	}))
	got, err := registry.Gather()
	if len(got) != 1 || got[0].GetName() != "a" || err == nil ||
		!strings.Contains(err.Error(), "b: view t has no column m") || !strings.Contains(err.Error(), "there is no other") {
		t.Errorf("%v %v", got, err)
	}
}

// TestNamesHaveALimit checks that clients cannot create unlimited series through database and user
// names, and that no value moves from one series to another between scrapes.
func TestNamesHaveALimit(t *testing.T) {
	view := fakeView{columns: "database user n"}
	for i := range maxNames + 10 {
		view.rows = append(view.rows, []any{"d", fmt.Sprint("u", i), 1})
	}
	c := newCollector(view, []series{{name: "s", kind: counter, view: "t", labels: "database user", value: "n", help: "help"}})
	for range 2 {
		points, err := c.points(c.byView["t"][0], strings.Fields(view.columns), view.rows)
		last := points[len(points)-1]
		if err != nil || len(points) != maxNames+1 || last.labels[0] != overflowLabel || last.labels[1] != overflowLabel || last.value != 10 {
			t.Fatalf("%d points, the last is %+v: %v", len(points), last, err)
		}
	}
}

// TestNamesAreReleased checks that a database that is gone makes room for another, and that the overflow
// counter does not decrease because of that.
func TestNamesAreReleased(t *testing.T) {
	view := &fakeView{columns: "database n"}
	for i := range maxNames + 2 {
		view.rows = append(view.rows, []any{fmt.Sprint("d", i), 5})
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(newCollector(view, []series{{name: "s", kind: counter, view: "t", labels: "database", value: "n", help: "help"}}))
	scrape := func() map[string]float64 {
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		values := map[string]float64{}
		for _, m := range families[0].Metric {
			values[m.Label[0].GetValue()] = m.Counter.GetValue()
		}
		return values
	}
	if got := scrape(); len(got) != maxNames+1 || got[overflowLabel] != 10 {
		t.Fatalf("%d series, %v under other", len(got), got[overflowLabel])
	}
	view.rows = view.rows[1:]
	view.rows[maxNames][1] = 6
	if got := scrape(); len(got) != maxNames+1 || got[fmt.Sprint("d", maxNames)] != 5 || got[overflowLabel] != 11 {
		t.Errorf("%d series, %v under other", len(got), got[overflowLabel])
	}
}
