package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/report"
)

func (e *fakeEngines) RestartCluster(_ context.Context, o report.RestartOptions, progress func(string)) error {
	progress(fmt.Sprintf("%+v", o))
	return nil
}

func (e *fakeEngines) ExplainRestart(context.Context, report.RestartOptions) (report.Plan, error) {
	return report.Plan{Steps: []string{"restart node 1"}, Warnings: []string{"commits wait"}}, nil
}

func (e *fakeEngines) AlterSystem(_ context.Context, user, statement string, progress func(string)) error {
	progress(user + " runs " + statement)
	return nil
}

func (e *fakeEngines) RecentSettings(ctx context.Context) []report.NodeSettings {
	return e.Settings(ctx)
}

func (e *fakeEngines) Settings(context.Context) []report.NodeSettings {
	parameters := func(archive, port, workMem string) []report.Parameter {
		return []report.Parameter{{Name: "archive_command", Value: archive, Source: report.SourceFile},
			{Name: "max_connections", Value: "100", Source: "default", PendingRestart: true, Pending: "400"},
			{Name: "port", Value: port, Source: report.SourceFile}, {Name: "work_mem", Value: workMem, Source: report.SourceFile}}
	}
	return []report.NodeSettings{{Node: 0, Parameters: parameters("upload --token=a", "5432", "32MB")},
		{Node: 1, Parameters: parameters("upload --token=b", "5433", "4MB")}, {Node: 2, Err: errors.New("node 2 does not answer")}}
}

// TestAlterSystemHidesSecrets checks what the log and the events get of an ALTER SYSTEM statement.
func TestAlterSystemHidesSecrets(t *testing.T) {
	t.Parallel()
	p := parser{table: commandTable{alterSystem(Deps{}, "SET")}}
	for _, name := range []string{"work_mem", "archive_command", "primary_conninfo", "app.key"} {
		statements, err := p.parse("ALTER SYSTEM SET "+name+" = 'value'", nil)
		if err != nil {
			t.Fatal(err)
		}
		if text := statements[0].text; strings.Contains(text, "value") != (name == "work_mem") {
			t.Errorf("the log gets %q", text)
		}
	}
}
