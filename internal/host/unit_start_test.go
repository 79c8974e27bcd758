package host_test

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// troubledHost answers the next requests of one kind with the given results, and does not run them.
type troubledHost struct {
	host.Host
	request string // request is a verb of systemctl, or the name of a file.
	results []error
}

func (h *troubledHost) nextResult() error {
	err := h.results[0]
	h.results = h.results[1:]
	return err
}

func (h *troubledHost) Run(ctx context.Context, c host.Command) ([]byte, error) {
	if c.Path == "systemctl" && slices.Contains(c.Args, h.request) && len(h.results) > 0 {
		return nil, h.nextResult()
	}
	return h.Host.Run(ctx, c)
}

func (h *troubledHost) ReadFile(path string) ([]byte, error) {
	if filepath.Base(path) == h.request && len(h.results) > 0 {
		return nil, h.nextResult()
	}
	return h.Host.ReadFile(path)
}

// TestStartStaysInUnit checks that only systemd's own failure makes pgherd bypass it, and never without a warning.
func TestStartStaysInUnit(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 0)
	lost := cluster.ErrHostUnreachable
	exit := func(stderr string) []error { return []error{&host.ExitError{Code: 1, Stderr: stderr}} }
	for _, test := range []struct {
		name, request string
		results       []error
		want          string
	}{
		{"the unit is still active", "start", []error{nil}, "in the unit"},
		{"a late stop cancels the job", "start", exit("Job for postgresql-15.service canceled."), "in the unit"},
		{"the start is lost", "start", []error{lost}, "in the unit"},
		{"the lookup is lost", "show", []error{lost}, "in the unit"},
		{"the host is lost", "show", []error{lost, lost, lost}, "unreachable"},
		{"the options are lost", "postmaster.opts", []error{lost, lost, lost}, "unreachable"},
		{"the unit stays active", "start", []error{nil, nil, nil}, "outside"},
		{"the unit fails", "start", exit("Job for postgresql-15.service failed."), "outside"},
		{"systemd does not answer", "show", exit("Failed to connect to bus"), "outside"},
	} {
		must(t, c.Instance(0).Stop(t.Context(), host.Fast))
		systemd := &systemdHost{Host: c.Instance(0).Host(), server: c.Instance(0), mainPID: func() int { return 0 },
			unit: "Id=postgresql-15.service\nEnvironment=PGDATA=" + c.Node(0).DataDirectory}
		i := host.Open(&troubledHost{Host: systemd, request: test.request, results: test.results}, c.Node(0), c.BinDir())

		err := i.Start(t.Context())
		warning := i.TakeWarning()
		running, unknown := i.Running()
		must(t, unknown)
		outcomes := map[string]bool{
			"in the unit": err == nil && running && len(systemd.calls) == 1 && warning == "",
			"outside":     err == nil && running && len(systemd.calls) == 0 && warning != "",
			"unreachable": errors.Is(err, lost) && !running,
		}
		if !outcomes[test.want] {
			t.Errorf("%s: want %s, got error %v, running %v, calls %q, warning %q", test.name, test.want, err, running, systemd.calls, warning)
		}
	}
}
