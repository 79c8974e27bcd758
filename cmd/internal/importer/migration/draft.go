package migration

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgherd/pgherd/internal/config"
)

// draft is a pgherd configuration that is being built.
type draft struct {
	Result
	path  string         // path is the source file.
	names config.Program // names selects the parameter names that convertGeneric knows.
	// maxClients is PgBouncer's max_client_conn.
	maxClients int
	network    Network
	root       yaml.Node
	refusals   []error // refusals are the reasons why the file cannot be converted.
}

func newDraft(program, path string, o Options) *draft {
	return &draft{path: path, network: o.Network, root: yaml.Node{Kind: yaml.MappingNode},
		Result: Result{Program: program, Files: map[string]string{}, Origins: map[string]string{}}}
}

// warn reports a difference that clients or administrators will notice.
func (d *draft) warn(format string, args ...any) {
	d.Warnings = appendNew(d.Warnings, fmt.Sprintf(format, args...))
}

// note reports a choice of the import, or a minor difference.
func (d *draft) note(format string, args ...any) {
	d.Notes = appendNew(d.Notes, fmt.Sprintf(format, args...))
}

// refuse makes the conversion fail. The conversion continues, so that all reasons are reported together.
func (d *draft) refuse(format string, args ...any) {
	d.refusals = append(d.refusals, fmt.Errorf(format, args...))
}

func (d *draft) noEquivalent(name string) { d.NoEquivalent = appendNew(d.NoEquivalent, name) }

// appendNew appends the items that list does not contain yet.
func appendNew[T comparable](list []T, items ...T) []T {
	for _, item := range items {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}

// set sets a key such as pool.size. A comment is written next to the value.
func (d *draft) set(key string, value any, comment string) {
	parts := strings.Split(key, ".")
	d.put(d.section(parts[:len(parts)-1]...), parts[len(parts)-1], value, comment)
}

// section returns the mapping at a path of names, and creates it if necessary.
func (d *draft) section(path ...string) *yaml.Node {
	m := &d.root
	for _, name := range path {
		i := indexOfKey(m, name)
		if i < 0 {
			i = len(m.Content)
			m.Content = append(m.Content, scalar(name), &yaml.Node{Kind: yaml.MappingNode})
		}
		m = m.Content[i+1]
	}
	return m
}

func indexOfKey(m *yaml.Node, name string) int {
	for i := 0; i < len(m.Content); i += 2 {
		if m.Content[i].Value == name {
			return i
		}
	}
	return -1
}

// put sets name in the mapping m. A relative path in a *_file key is resolved against the source
// directory, unless it names one of the generated files.
func (d *draft) put(m *yaml.Node, name string, value any, comment string) {
	if file, ok := value.(string); ok && strings.HasSuffix(name, "_file") && file != "" {
		if _, generated := d.Files[file]; !generated {
			value = d.resolve(file)
		}
	}
	node, ok := value.(*yaml.Node)
	if !ok {
		node = &yaml.Node{}
		if err := node.Encode(value); err != nil {
			d.refuse("%s: the value of %s cannot be written in YAML", d.path, name)
			return
		}
		if node.Kind != yaml.ScalarNode {
			node.Style = yaml.FlowStyle
		}
	}
	node.LineComment = comment
	if i := indexOfKey(m, name); i >= 0 {
		m.Content[i+1] = node
		return
	}
	m.Content = append(m.Content, scalar(name), node)
}

func scalar(text string) *yaml.Node {
	n := &yaml.Node{}
	n.SetString(text)
	return n
}

// resolve returns the path of a file that the source file names.
func (d *draft) resolve(file string) string {
	if filepath.IsAbs(file) || strings.HasPrefix(file, "${") {
		return file
	}
	return filepath.Join(filepath.Dir(d.path), file)
}

// setFile sets key to a file that is written next to pgherd.yaml. Such copies are needed because pgherd
// may run as a user that cannot read the other program's files, and because removing that program's
// package may delete them.
func (d *draft) setFile(key, name, contents string) {
	d.Files[name] = contents
	d.set(key, name, "")
}

// readNamedFile reads a file that the source file names. If it cannot, it sets key to the file's path,
// so that the validation of the result reports the file.
func (d *draft) readNamedFile(key, file string) (contents string, ok bool) {
	data, err := readText(d.resolve(expandVariables(file)))
	if err != nil {
		d.set(key, file, "")
	}
	return string(data), err == nil
}

func checkRegular(path string) error {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return &fs.PathError{Op: "read", Path: path, Err: errors.New("not a regular file")}
	}
	return nil
}

// monitorUser is the name of the monitor role if the source configuration has no such role.
const monitorUser = "pgherd"

// generateMonitor writes a monitor section for a new role with a random password.
func (d *draft) generateMonitor(section *yaml.Node) {
	if !d.NewMonitor {
		d.NewMonitor, d.Files["monitor.password"] = true, rand.Text()+"\n"
	}
	d.put(section, "user", monitorUser, "")
	d.put(section, "password_file", "monitor.password", "")
}

// leaveFailoverToOthers makes pgherd follow the cluster. reason completes "because".
func (d *draft) leaveFailoverToOthers(reason string) {
	d.set("failover.by", "others", "pgherd never promotes a standby")
	d.note("failover.by is others, because %s: pgherd follows a failover and never performs one", reason)
}

func (d *draft) finish() (*Result, error) {
	d.set("pool.on_lost_transaction", "disconnect", "as before; with error, a client stays connected when a failover ends its transaction")
	if len(d.refusals) > 0 {
		return nil, errors.Join(d.refusals...)
	}
	var text bytes.Buffer
	fmt.Fprintf(&text, "# Generated by pgherd import from %s's %s. docs/configuration.md describes every key.\n\n", d.Program, d.path)
	out := yaml.NewEncoder(&text)
	out.SetIndent(2)
	if err := errors.Join(out.Encode(&d.root), out.Close()); err != nil {
		return nil, fmt.Errorf("%s: %w", d.path, err)
	}
	d.Config = text.String()
	d.Variables = variablesIn(d.Config)
	if len(d.Variables) > 0 {
		d.warn("the file is a template: %s must be set in pgherd's environment", strings.Join(d.Variables, ", "))
	}
	return &d.Result, nil
}
