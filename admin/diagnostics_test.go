package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// TestDiagnosticsSurviveHang checks that a file that hangs or panics costs none of the others.
func TestDiagnosticsSurviveHang(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	defer close(release)
	rows := makeFiles(t.Context(), Deps{Log: hclog.NewNullLogger()}, map[string]fileMaker{
		"a": func(context.Context) ([]byte, error) { <-release; return nil, nil },
		"b": func(context.Context) ([]byte, error) { return []byte("x"), nil },
		"c": func(context.Context) ([]byte, error) { panic("oops") },
	}, 2*time.Second)
	if got := fmt.Sprint(rows); !strings.HasPrefix(got, "[[a <nil> no answer within 2s] [b eA== <nil>] [c <nil> internal error") {
		t.Errorf("got %s", got)
	}
}

func TestReportedViewsExist(t *testing.T) {
	t.Parallel()
	var names []string
	for _, v := range testConsole(&fakeEngines{}).views {
		names = append(names, v.name)
		for _, c := range v.columns {
			names = append(names, v.name+"."+c.Name)
		}
	}
	for _, name := range slices.Concat(reportedViews, omittedColumns) {
		if !slices.Contains(names, name) {
			t.Errorf("%s does not exist", name)
		}
	}
}

// TestPanicInCommand checks that a panic fails only its command, in a session and in a job.
func TestPanicInCommand(t *testing.T) {
	t.Parallel()
	e := &fakeEngines{
		promote: func(context.Context, cluster.NodeID, report.PromoteMode, func(string)) error { panic("oops") },
		recover: func(context.Context, cluster.NodeID, func(string)) error { panic("oops") },
	}
	conn := serve(t, testConsole(e)).connect(t, "admin", func(*pgconn.Notice) {})
	for _, sql := range []string{"PROMOTE NODE 1", "RECOVER NODE 1 WITH (background)"} {
		if _, err := exec(t.Context(), conn, "simple", sql); err == nil || !strings.Contains(err.Error(), "XX000") {
			t.Errorf("%s: got %v", sql, err)
		}
	}
	if _, err := exec(t.Context(), conn, "simple", "SHOW POOL_NODES"); err != nil {
		t.Error(err)
	}
}
