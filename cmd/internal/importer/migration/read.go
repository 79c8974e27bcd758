package migration

import (
	"bytes"
	"fmt"
	"regexp"

	"github.com/pgherd/pgherd/internal/text"
)

// Options holds information that the configuration files do not contain.
type Options struct {
	KeyFile string // KeyFile holds the key for Pgpool-II's AES passwords; "" means ~/.pgpoolkey, if it exists.
	PCP43   bool   // PCP43 is true if the installed pcp programs are version 4.3.
	// HAProxy is the configuration of an HAProxy through which PgBouncer connects; "" means
	// /etc/haproxy/haproxy.cfg, if it exists.
	HAProxy string
	Section string  // Section names the frontend or listen section to import from an HAProxy configuration.
	Network Network // Network is nil if no host may be contacted.
}

// Result is a converted configuration.
type Result struct {
	Program string            // Program is the program whose configuration was converted, such as PgBouncer.
	Config  string            // Config is the contents of pgherd.yaml.
	Files   map[string]string // Files maps the names of files to write next to pgherd.yaml to their contents.

	Warnings     []string // Warnings describe where pgherd will not behave as the original did.
	Notes        []string // Notes describe choices of the import and minor differences.
	NoEquivalent []string // NoEquivalent lists the parameters that pgherd does not need.

	NewMonitor bool              // NewMonitor is true if the monitor role and its password are new.
	Servers    map[string]Server // Servers holds what each host:port answered, if it was asked.
	Origins    map[string]string // Origins maps pgherd's keys to the file:line that they come from.
	Variables  []string          // Variables lists the environment variables to which Config refers.
}

var (
	pgbouncerMark = regexp.MustCompile(`(?mi)^\s*(\[(databases|pgbouncer)\]|%include\s)`)
	patroniMark   = regexp.MustCompile(`(?m)^ *"?(scope|restapi|postgresql|bootstrap)"?\s*:`)
	haproxyMark   = regexp.MustCompile(`(?m)^\s*(listen|frontend|backend)[ \t]+[^\s=]`)
)

// Read detects from its contents to which program the file at path belongs, and converts it.
func Read(path string, o Options) (*Result, error) {
	data, err := readText(path)
	switch {
	case err != nil:
		return nil, err
	case len(bytes.TrimSpace(data)) == 0:
		return nil, fmt.Errorf("%s is empty", path)
	case pgbouncerMark.Match(data):
		return convertPgBouncer(path, o)
	case patroniMark.Match(data):
		return convertPatroni(path, data, o)
	case haproxyMark.Match(data):
		return convertHAProxy(path, o)
	}
	return convertPgpool(path, o)
}

// readText reads a hand-edited file. It rejects devices and pipes, because reading them might never end.
func readText(path string) ([]byte, error) {
	if err := checkRegular(path); err != nil {
		return nil, err
	}
	return text.Read(path)
}
