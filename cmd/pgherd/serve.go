package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime/pprof"
	"syscall"

	"github.com/pgherd/pgherd/cmd/internal/app"
	"github.com/pgherd/pgherd/cmd/internal/app/logging"
	"github.com/pgherd/pgherd/internal/config"
)

func serveCommand(ctx context.Context, args []string, _ io.Writer) error {
	flags := flag.NewFlagSet("serve", flag.ContinueOnError)
	file := flags.String("config", "pgherd.yaml", "configuration `file`")
	format := flags.String("log-format", "", "`format` of the log, text or json; overrides the file's log.format")
	monitoring := flags.String("http", "", "serve metrics and health checks at `host:port`; overrides the file's http.listen")
	takeover := flags.Bool("takeover", false, "take over the clients of a running pgherd that has the same state_dir, if there is one")
	clientWait := flags.Duration("wait-for-clients", 0, "after SIGTERM, serve the connected clients until they have gone, for at most `duration`")
	profile := flags.String("cpu-profile", "", "write a CPU profile of the whole run to `file`")
	if err := parseFlags(flags, args); err != nil {
		return err
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // From here on, SIGHUP does not terminate the process.
	defer signal.Stop(hangups)
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // A closed log pipe must not terminate it either.
	stopProfile, err := startProfile(*profile)
	if err != nil {
		return err
	}
	defer stopProfile()
	cfg, err := config.Load(*file)
	if err != nil {
		return err
	}
	logConfig := cfg.Log
	if logConfig.Format, err = logFormat(*format, logConfig.Format); err != nil {
		return err
	}
	logs, err := logging.Open(cfg.Log.File)
	if err != nil {
		return err
	}
	defer logs.Close()
	log := logging.New(logConfig, logs)
	logs.ReportDrops(log)
	return app.Serve(ctx, cfg, app.Options{File: *file, Version: version, HTTPListen: *monitoring, Log: log, LogFile: logs,
		ClientWait: *clientWait}, *takeover, hangups)
}

// startProfile writes a CPU profile to file until stop is called. It does nothing if file is "".
func startProfile(file string) (stop func(), err error) {
	if file == "" {
		return func() {}, nil
	}
	f, err := os.Create(file)
	if err != nil {
		return nil, fmt.Errorf("--cpu-profile: %w", err)
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(fmt.Errorf("--cpu-profile: %w", err), f.Close())
	}
	return func() {
		pprof.StopCPUProfile()
		_ = f.Close()
	}, nil
}

// logFormat returns the format that --log-format selects, or the configuration file's format if the
// flag is empty.
func logFormat(flag string, file config.LogFormat) (config.LogFormat, error) {
	switch flag {
	case "":
		return file, nil
	case "text":
		return config.LogText, nil
	case "json":
		return config.LogJSON, nil
	}
	return 0, fmt.Errorf("invalid --log-format %q: must be text or json", flag)
}
