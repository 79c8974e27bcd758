package admin

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/csv"
	"fmt"
	"maps"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"sync"
	"time"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/crash"
	"github.com/pgherd/pgherd/internal/sleep"
)

const (
	cpuProfileLength = 3 * time.Second
	// diagnosticsTimeout is how long DUMP DIAGNOSTICS waits for a file. It then returns the others.
	diagnosticsTimeout = 20 * time.Second
)

// reportedViews lists the views in a bug report, and omittedColumns their columns that statements can fill with constants.
var (
	reportedViews = []string{"pool_settings", "pool_health", "pool_overview", "pool_nodes", "pool_node_states", "pool_node_settings",
		"pool_replication", "pool_senders", "pool_events", "pool_failover", "pool_recovery", "pool_jobs", "pool_fleet", "pool_clusters",
		"pool_routes", "pool_retries", "pool_load", "pool_saturation", "pool_clients", "pool_sessions", "pool_statements", "pool_errors",
		"pool_loops", "pool_cache_stats", "pool_history", "pool_health_check_stats", "databases", "pools", "stats", "state", "mem"}
	omittedColumns = []string{"pool_events.value", "pool_sessions.application_name"}
)

// fileMaker returns the contents of one file of a bug report. An empty file is left out.
type fileMaker func(context.Context) ([]byte, error)

// dumpDiagnostics returns the command from which pgherd bugreport gets its files.
func dumpDiagnostics(d Deps) command {
	return command{
		words:   []string{"DUMP", "DIAGNOSTICS"},
		help:    "return the files of a bug report in base64; pgherd bugreport saves them as an archive",
		columns: textColumns("file", "contents", "error"),
		parse: noArgs(func(ctx context.Context, _ func(string)) ([][]any, error) {
			// The report is for strangers, so it has at most what a stats user may see.
			ctx = withPrivilege(ctx, privilegeStats)
			return makeFiles(ctx, d, diagnosticFiles(ctx, d), diagnosticsTimeout), ctx.Err()
		}),
	}
}

func diagnosticFiles(ctx context.Context, d Deps) map[string]fileMaker {
	stacks := crash.Stacks() // The goroutines of the report would only add noise.
	files := map[string]fileMaker{
		"stacks.txt":  func(context.Context) ([]byte, error) { return []byte(stacks), nil },
		"panics.txt":  func(context.Context) ([]byte, error) { return []byte(crash.Survived()), nil },
		"version.txt": func(context.Context) ([]byte, error) { return describeBuild(d.Version), nil },
		"crashes.txt": func(context.Context) ([]byte, error) {
			traces, err := crash.Crashes(d.Config().StateDir)
			return []byte(traces), err
		},
		"heap.pprof": heapProfile,
		"cpu.pprof":  cpuProfile,
	}
	for _, c := range d.clusters.consoles {
		dir, filter := "", sync.OnceValue(func() reportFilter { return newReportFilter(ctx, c.deps) })
		if c.deps.Name != config.DefaultCluster {
			dir = "clusters/" + c.deps.Name + "/"
		}
		files[dir+"check.csv"] = func(ctx context.Context) ([]byte, error) {
			rows, err := checkRows(ctx, c.deps)
			return filter().formatCSV("check", check(d).columns, rows), err
		}
		for _, v := range c.views {
			if slices.Contains(reportedViews, v.name) {
				files[dir+"views/"+v.name+".csv"] = func(ctx context.Context) ([]byte, error) {
					rows, err := v.rows(ctx)
					return filter().formatCSV(v.name, v.columns, rows), err
				}
			}
		}
	}
	return files
}

// makeFiles returns the rows of DUMP DIAGNOSTICS. Whatever hangs in pgherd may also hold up the maker of a file, which
// is therefore left behind after the timeout.
func makeFiles(ctx context.Context, d Deps, files map[string]fileMaker, timeout time.Duration) (rows [][]any) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	type result struct {
		data []byte
		err  error
	}
	results := map[string]chan result{}
	for name, maker := range files {
		done := make(chan result, 1)
		results[name] = done
		go func() {
			var r result
			if err := crash.Catch(d.Log, func() { r.data, r.err = maker(ctx) }); err != nil {
				r.err = err
			}
			done <- r
		}()
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		r := result{err: fmt.Errorf("no answer within %v", timeout)}
		select {
		case r = <-results[name]:
		case <-ctx.Done():
			if len(results[name]) > 0 {
				r = <-results[name]
			}
		}
		if r.err != nil {
			rows = append(rows, []any{name, nil, reportFilter{}.apply("error", r.err.Error())})
		} else if len(r.data) > 0 {
			rows = append(rows, []any{name, base64.StdEncoding.EncodeToString(r.data), nil})
		}
	}
	return rows
}

func describeBuild(version string) []byte {
	text := fmt.Appendf(nil, "pgherd %s\n%s %s/%s, %d processors, GOMAXPROCS %d\n", version, runtime.Version(), runtime.GOOS, runtime.GOARCH,
		runtime.NumCPU(), runtime.GOMAXPROCS(0))
	if build, ok := debug.ReadBuildInfo(); ok {
		text = fmt.Appendf(text, "\n%s", build)
	}
	return text
}

func heapProfile(context.Context) ([]byte, error) {
	var out bytes.Buffer
	runtime.GC() // The profile describes the last collection.
	err := pprof.WriteHeapProfile(&out)
	return out.Bytes(), err
}

func cpuProfile(ctx context.Context) ([]byte, error) {
	var out bytes.Buffer
	if err := pprof.StartCPUProfile(&out); err != nil {
		return nil, err
	}
	sleep.For(ctx, cpuProfileLength)
	pprof.StopCPUProfile()
	return out.Bytes(), nil
}

// formatCSV formats the rows of the named view, with a header and without the omittedColumns.
func (f reportFilter) formatCSV(view string, columns []livesql.Column, rows [][]any) []byte {
	records := make([][]string, len(rows)+1)
	for i, c := range columns {
		if slices.Contains(omittedColumns, view+"."+c.Name) {
			continue
		}
		records[0] = append(records[0], c.Name)
		for r, row := range rows {
			var text []byte
			if value := livesql.NormalizeValue(row[i]); value != nil {
				text = livesql.AppendText(nil, value, c)
			}
			if c.Type == livesql.Text {
				text = []byte(f.apply(c.Name, string(text)))
			}
			records[r+1] = append(records[r+1], string(text))
		}
	}
	var out bytes.Buffer
	_ = csv.NewWriter(&out).WriteAll(records) // A Buffer does not fail.
	return out.Bytes()
}
