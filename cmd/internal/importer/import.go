// Package importer implements pgherd import. It gives package migration access to the servers, validates
// and writes the files that migration produces, and prints the remaining steps.
package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/cmd/internal/importer/migration"
	"github.com/pgherd/pgherd/internal/config"
)

// configName is the name of the configuration file that an import writes.
const configName = "pgherd.yaml"

// Options are the settings of an import.
type Options struct {
	DryRun   bool   // DryRun prints the configuration, and neither writes it nor contacts any host.
	Offline  bool   // Offline contacts no host.
	Dir      string // Dir is the directory to write the files to.
	KeyFile  string // KeyFile has the key for Pgpool-II's AES passwords.
	HAProxy  string // HAProxy is the configuration of an HAProxy through which PgBouncer connects.
	Section  string // Section names the section to import from an HAProxy configuration.
	Packaged string // Packaged is the configuration that the packages install, which may be overwritten.
}

// Run converts the configuration of PgBouncer, Pgpool-II, Patroni or HAProxy in file and reports to out.
// It writes nothing unless pgherd check accepts the result.
func Run(ctx context.Context, file string, o Options, out io.Writer) error {
	path, err := filepath.Abs(file) // Relative paths in the file are resolved against its directory.
	if err != nil {
		return err
	}
	options := migration.Options{KeyFile: o.KeyFile, HAProxy: o.HAProxy, Section: o.Section, PCP43: hasPCP43Programs(ctx)}
	if !o.DryRun && !o.Offline {
		options.Network = network{ctx}
	}
	result, err := migration.Read(path, options)
	if err = errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	result.Files[configName] = result.Config
	err = validate(ctx, result)
	switch {
	case o.DryRun && (err == nil || isIncomplete(err)):
		printDryRun(out, result, err)
		return nil
	case isIncomplete(err):
		return fmt.Errorf("nothing was written, because pgherd could not start with the result:\n%w\n"+
			"provide what is missing and import again; --dry-run shows the result without it", err)
	case err != nil:
		return fmt.Errorf("nothing was written, because pgherd would reject the result:\n%w", err)
	}
	return write(out, result, o)
}

func write(out io.Writer, result *migration.Result, o Options) error {
	if err := writeNewFiles(o.Dir, result.Files, o.Packaged); err != nil {
		return err
	}
	path := filepath.Join(o.Dir, configName)
	cfg, err := config.Load(path)
	if err != nil {
		return err
	}
	printWarnings(out, "", result)
	fmt.Fprintf(out, "written to %s: %s\n\n", o.Dir, strings.Join(slices.Sorted(maps.Keys(result.Files)), ", "))
	printNotes(out, "", result)
	printServers(out, result)
	printNextSteps(out, result, cfg, path)
	return nil
}

// hasPCP43Programs reports whether the Pgpool-II programs on this host are version 4.3, which parses
// PCP responses differently.
func hasPCP43Programs(ctx context.Context) bool {
	output, _ := exec.CommandContext(ctx, "pcp_node_info", "--version").CombinedOutput() // It may not be installed.
	return strings.Contains(string(output), " 4.3")
}
