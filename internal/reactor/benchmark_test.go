package reactor

import "testing"

func TestCheaper(t *testing.T) {
	for costs, want := range map[Costs]Method{
		{IOUring: 1000, Epoll: 2000}: IOUring,
		{IOUring: 1000, Epoll: 800}:  IOUring,
		{IOUring: 1000, Epoll: 700}:  Epoll,
		{IOUring: 1000}:              IOUring,
	} {
		if got := costs.cheaper(); got != want {
			t.Errorf("%+v: %s", costs, got)
		}
	}
}

// TestAutoMeasures checks that Auto selects the method by the measured costs.
func TestAutoMeasures(t *testing.T) {
	g, err := NewGroup(1, Auto, func(p any) { t.Error(p) })
	if err != nil {
		t.Fatal(err)
	}
	g.Stop()
	if err := g.Run(); err != nil {
		t.Fatal(err)
	}
	want := Epoll
	if _, err := benchmarkRing(); err == nil {
		want = g.Costs().cheaper()
		if c := g.Costs(); c.IOUring <= 0 || c.Epoll <= 0 {
			t.Errorf("%+v", c)
		}
	}
	t.Logf("%+v", g.Costs())
	if g.Method() != want {
		t.Errorf("%s, want %s", g.Method(), want)
	}
}
