// Package bugreport implements pgherd bugreport, which writes an archive that a user can attach to a bug report.
//
// The running pgherd makes the files (DUMP DIAGNOSTICS), so the console checks the user's rights and hides the secrets. If
// the console does not answer, the command collects what this host has: the traces in state_dir, and the stacks of
// the process, for which it sends a signal. Only root and pgherd's own user can do that.
package bugreport

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/config"
)

// Options are the flags of the command.
type Options struct {
	Config  string // Config is the path of the configuration file. It may be unreadable if Host or Port is set.
	Output  string // Output is the path of the archive, "-" for out, or "" for a name with the time.
	Host    string // Host and Port replace the addresses in the key listen, unless both are "".
	Port    string
	User    string // User is "" for PGUSER, or else the first of console.admin_users.
	Version string
	Input   *os.File      // Input supplies the password if the console refuses a login without it.
	Timeout time.Duration // Timeout limits the login, and the wait for the stacks of a process that hangs.
}

// report is an archive that is being collected.
type report struct {
	files   map[string][]byte
	missing []string // missing says what could not be collected, and why.
	// incomplete is set if the configuration has errors.
	incomplete bool
}

func (r *report) miss(what string, why any) {
	r.missing = append(r.missing, fmt.Sprintf("%s: %v", what, why))
}

// Run writes the archive. It lists on messages what is missing from it.
func Run(ctx context.Context, o Options, out, messages io.Writer) error {
	r := &report{files: map[string][]byte{"host.txt": describeHost(o.Version)}}
	cfg, err := r.loadConfig(o.Config, messages)
	switch {
	case err == nil:
		r.files["configuration.txt"] = describeConfig(cfg)
	case o.Host == "" && o.Port == "":
		return fmt.Errorf("%w\nname pgherd's configuration file with --config, or its address with --host and --port", err)
	default:
		cfg = config.Defaults()
		cfg.StateDir = ""
	}
	if err := r.askConsole(ctx, cfg, o); err != nil {
		// With an incomplete configuration, a refusal may be due to a guessed user.
		guessed := r.incomplete && o.user(cfg) == ""
		if (errors.As(err, new(refusedError)) && !guessed) || ctx.Err() != nil {
			return err
		}
		r.miss("the files from the console", err)
		r.collectLocally(ctx, cfg.StateDir, o.Timeout)
	}
	for _, line := range r.missing {
		fmt.Fprintln(messages, "WARNING: the archive lacks", line)
		r.files["missing.txt"] = append(r.files["missing.txt"], line+"\n"...)
	}
	name := "pgherd-bugreport-" + time.Now().Format("20060102-150405")
	archive, err := r.pack(name)
	if err != nil {
		return err
	}
	if o.Output == "-" {
		_, err = out.Write(archive)
		return err
	}
	path := cmp.Or(o.Output, name+".tar.gz")
	if err := writeNew(path, archive); err != nil {
		return fmt.Errorf("could not write the archive: %w; choose another file with --output", err)
	}
	fmt.Fprintf(out, "Wrote %s. It names hosts, users, databases and tables, so read it before you publish it.\n", path)
	return nil
}

// loadConfig reads as much of the file as it can, because the caller often lacks the service's environment variables.
func (r *report) loadConfig(path string, messages io.Writer) (*config.Config, error) {
	cfg, problems := config.Load(path)
	if problems == nil {
		return cfg, nil
	}
	cfg, invalid, err := config.LoadPartly(path)
	if err != nil {
		return nil, err
	}
	fmt.Fprintln(messages, "WARNING:", problems) // These may quote the file, so they stay out of the archive.
	r.miss("a part of configuration.txt", "the file has errors, or refers to variables or files that this command lacks")
	if slices.Contains(invalid, "state_dir") {
		cfg.StateDir = ""
	}
	if slices.ContainsFunc(invalid, func(key string) bool { return strings.HasPrefix(key, "listen") }) {
		cfg.Listen = nil // The password must not go to a guessed address.
	}
	r.incomplete = true
	return cfg, nil
}

func describeHost(version string) []byte {
	var system unix.Utsname
	_ = unix.Uname(&system) // This fails only for a bad address.
	release, _ := os.ReadFile("/etc/os-release")
	return fmt.Appendf(nil, "pgherd bugreport %s\n%s\nLinux %s %s\n\n%s", version, time.Now().Format(time.RFC3339),
		unix.ByteSliceToString(system.Release[:]), unix.ByteSliceToString(system.Machine[:]), release)
}

// describeConfig lists the keys of the file, without the secrets.
func describeConfig(cfg *config.Config) []byte {
	var text strings.Builder
	for _, s := range cfg.Settings() {
		fmt.Fprintf(&text, "%s: %s\n", s.Key, s.Redacted())
	}
	return []byte(text.String())
}

// pack returns the files as a compressed tar archive of one directory.
func (r *report) pack(dir string) ([]byte, error) {
	var out bytes.Buffer
	compressed := gzip.NewWriter(&out)
	archive := tar.NewWriter(compressed)
	for _, name := range slices.Sorted(maps.Keys(r.files)) {
		err := archive.WriteHeader(&tar.Header{Name: dir + "/" + name, Mode: 0o600, Size: int64(len(r.files[name])), ModTime: time.Now().Truncate(time.Second)})
		if err == nil {
			_, err = archive.Write(r.files[name])
		}
		if err != nil {
			return nil, fmt.Errorf("could not pack %s: %w", name, err)
		}
	}
	err := errors.Join(archive.Close(), compressed.Close())
	return out.Bytes(), err
}

// writeNew writes a file that must not exist yet.
func writeNew(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Close()); err != nil {
		_ = os.Remove(path) // The first error matters.
	}
	return err
}
