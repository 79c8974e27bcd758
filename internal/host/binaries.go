package host

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/pgversion"
)

// newestMajor is accepted, so that it can be tested before it is supported.
const newestMajor = pgversion.Newest + 1

// ErrNotInstalled means that no place that was searched has a postgres executable, of any version.
var ErrNotInstalled = errors.New("install the server package")

// FindBinaries returns the directory of the PostgreSQL programs for the major version of dataDirectory
// (its PG_VERSION), or of the newest version if the directory is missing or empty. It tries the
// directory that the server was last started from, the Debian and Red Hat locations, pg_config and
// PATH, in that order.
func FindBinaries(ctx context.Context, h Host, dataDirectory string) (string, error) {
	major, err := MajorVersion(h, dataDirectory)
	if errors.Is(err, fs.ErrNotExist) {
		return FindNewest(ctx, h)
	}
	if err != nil {
		return "", err
	}
	if major < pgversion.Oldest || major > newestMajor {
		return "", fmt.Errorf("data_directory %s was created by PostgreSQL %d, but only versions %d to %d are supported",
			dataDirectory, major, pgversion.Oldest, pgversion.Newest)
	}
	return findMajor(ctx, h, lastUsedBinDir(h, dataDirectory), major, fmt.Sprintf("PostgreSQL %d (the version of data_directory %s)", major, dataDirectory))
}

// FindMajor returns the directory of the programs of a major version. It tries the preferred directories first.
func FindMajor(ctx context.Context, h Host, major int, preferred ...string) (string, error) {
	return findMajor(ctx, h, preferred, major, fmt.Sprintf("PostgreSQL %d", major))
}

func findMajor(ctx context.Context, h Host, preferred []string, major int, description string) (string, error) {
	return findBinDir(ctx, h, slices.Concat(preferred, debianHost(major), binDirsFromPath(ctx, h)), func(v int) bool { return v == major },
		description, fmt.Sprintf("postgresql-%d", major))
}

// FindNewest returns the directory of the newest PostgreSQL installation that can create and run a
// server.
func FindNewest(ctx context.Context, h Host) (string, error) {
	var dirs []string
	for major := newestMajor; major >= pgversion.Oldest; major-- {
		dirs = append(dirs, debianHost(major)...)
	}
	dirs = append(dirs, binDirsFromPath(ctx, h)...)
	return findBinDir(ctx, h, dirs, func(v int) bool { return v >= pgversion.Oldest && v <= newestMajor },
		fmt.Sprintf("PostgreSQL %d to %d", pgversion.Oldest, pgversion.Newest), "postgresql")
}

// lastUsedBinDir returns the directory from which the server of a data directory was last started, or
// nil if that is unknown. This also finds custom builds.
func lastUsedBinDir(h Host, dataDirectory string) []string {
	line, err := h.ReadFile(filepath.Join(dataDirectory, "postmaster.opts"))
	program, _, _ := strings.Cut(strings.TrimRight(string(line), "\n"), ` "`)
	if err != nil || !filepath.IsAbs(program) {
		return nil
	}
	return []string{filepath.Dir(program)}
}

func debianHost(major int) []string {
	return []string{fmt.Sprintf("/usr/lib/postgresql/%d/bin", major), fmt.Sprintf("/usr/pgsql-%d/bin", major)}
}

// binDirsFromPath returns the directory that pg_config reports and the directory of the pg_ctl in PATH.
// Either may belong to any version.
func binDirsFromPath(ctx context.Context, h Host) []string {
	var dirs []string
	if out, err := h.Run(ctx, Command{Path: "pg_config", Args: []string{"--bindir"}}); err == nil {
		dirs = append(dirs, strings.TrimSpace(string(out)))
	}
	out, err := h.Run(ctx, Command{Path: "sh", Args: []string{"-c", "command -v pg_ctl"}})
	if dir := filepath.Dir(strings.TrimSpace(string(out))); err == nil && filepath.IsAbs(dir) {
		dirs = append(dirs, dir)
	}
	return dirs
}

// findBinDir returns the first directory that has a wanted server version and the required programs.
func findBinDir(ctx context.Context, h Host, dirs []string, want func(major int) bool, description, packageName string) (string, error) {
	var tried []string
	var diskErr error
	remedy := ErrNotInstalled
	for _, dir := range dirs {
		major, err := serverMajor(ctx, h, dir)
		if err == nil && want(major) {
			if err = checkStopPrograms(h, dir); err == nil {
				return dir, nil
			}
		}
		if ctx.Err() != nil {
			return "", ctx.Err()
		}
		if IsDiskFailure(err) {
			diskErr = err
		}
		if !errors.Is(err, errNoServer) {
			remedy = errors.New("install or repair the server package")
		}
		tried = append(tried, dir+" ("+rejectionReason(major, err)+")")
	}
	if diskErr != nil {
		return "", fmt.Errorf("could not read the programs of %s: %w", description, diskErr)
	}
	return "", fmt.Errorf("could not find the programs of %s in %s or PATH: %w (%s on Debian)",
		description, strings.Join(tried, ", "), remedy, packageName)
}

// checkStopPrograms checks that dir has the programs needed to stop a server. Some builds ship only
// postgres, initdb and pg_ctl.
func checkStopPrograms(h Host, dir string) error {
	for _, name := range []string{"pg_ctl", "pg_controldata", "pg_waldump"} {
		if ok, err := h.Exists(filepath.Join(dir, name)); err != nil || !ok {
			return errors.Join(err, fmt.Errorf("%s is missing", name))
		}
	}
	return nil
}

func rejectionReason(major int, err error) string {
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("version %d", major)
}

var errNoServer = errors.New("no postgres executable")

var versionNumber = regexp.MustCompile(`\) (\d+)`)

// serverMajor returns the major version of the postgres executable in dir, which prints a line such as
// "postgres (PostgreSQL) 15.4 (Debian ...)".
func serverMajor(ctx context.Context, h Host, dir string) (int, error) {
	path := filepath.Join(dir, "postgres")
	if ok, err := h.Exists(path); err != nil || !ok {
		return 0, cmp.Or(err, errNoServer)
	}
	out, err := h.Run(ctx, Command{Path: path, Args: []string{"--version"}})
	if err != nil {
		return 0, err
	}
	found := versionNumber.FindSubmatch(out)
	if found == nil {
		return 0, fmt.Errorf("could not parse version %q", bytes.TrimSpace(out))
	}
	return strconv.Atoi(string(found[1]))
}

// MajorVersion reads PG_VERSION. It returns fs.ErrNotExist if the file is missing.
func MajorVersion(h Host, dataDirectory string) (int, error) {
	path := filepath.Join(dataDirectory, "PG_VERSION")
	data, err := h.ReadFile(path)
	if err != nil {
		return 0, fmt.Errorf("data_directory: %w", err)
	}
	major, err := strconv.Atoi(strings.TrimSpace(string(data)))
	if err != nil {
		return 0, fmt.Errorf("%s: %q is not a major version", path, bytes.TrimSpace(data))
	}
	return major, nil
}
