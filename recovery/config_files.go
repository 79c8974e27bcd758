package recovery

import (
	"bytes"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/host"
)

// configFiles holds the files that an administrator has put into a node's data directory, keyed by
// relative path: configuration, certificates and passwords. They replace the files that come with a
// copy, because memory settings, ports, names and access rules are specific to the node.
type configFiles map[string][]byte

const (
	startOptionsFile  = "postmaster.opts" // startOptionsFile has the command line of the server's last start.
	confSuffix        = ".conf"
	maxConfigFileSize = 1 << 20 // maxConfigFileSize excludes large files, which serve another purpose.
)

// excludedFiles matches the files that are not preserved. The server writes most of them itself, and
// recovery.conf prevents PostgreSQL 12 and later from starting.
var excludedFiles = regexp.MustCompile(`^(PG_VERSION|backup_label.*|backup_manifest.*|tablespace_map.*|(standby|recovery)\.signal|recovery\.(conf|done)|` +
	`postmaster\.pid|current_logfiles.*|promote|logrotate|core.*|pgsql_tmp.*|\..*)$`)

// These patterns match parameters whose values are files or directories: further configuration, keys
// and certificates, and the files that primary_conninfo names.
var (
	includePattern   = pathParameterPattern(`include|include_if_exists|include_dir`)
	authFilePattern  = pathParameterPattern(`hba_file|ident_file|hosts_file`)
	hostsFilePattern = pathParameterPattern(`hosts_file`)
	serverKeyPattern = pathParameterPattern(`ssl_(?:cert|key|ca|crl|dh_params)_file|ssl_crl_dir|krb_server_keyfile`)
	clientKeyPattern = regexp.MustCompile(`\b(?:sslcert|sslkey|sslrootcert|sslcrl|passfile)\s*=\s*'*()([^'\s]+)`)
)

// hostsFieldPattern matches the fields of a line of pg_hosts.conf after the host name, which name certificates and keys.
var hostsFieldPattern = regexp.MustCompile(`[ \t](?:"([^"\n]+)"|([^"\s]+))`)

func pathParameterPattern(parameters string) *regexp.Regexp {
	return regexp.MustCompile(`(?mi)^\s*(?:` + parameters + `)(?:\s*=\s*|\s+)(?:'([^'\n]+)'|([^'\s#]+))`)
}

// readConfigFiles reads the files at the top of the data directory, the *.conf files of included
// directories, and all other files that the configuration references. outside is the text of a
// postgresql.conf that is outside the data directory.
func readConfigFiles(h host.Host, dataDirectory string, outside []byte) configFiles {
	files := configFiles{}
	files.read(h, dataDirectory, "", "")
	files.read(h, dataDirectory, "conf.d", "")
	visited := map[string]bool{}
	for again := true; again; { // An included file may include more files.
		again = false
		for _, path := range append(files.includedPaths(dataDirectory), files.referencedPaths(dataDirectory, outside)...) {
			if !visited[path] {
				visited[path], again = true, true
				files.read(h, dataDirectory, filepath.Dir(path), filepath.Base(path))
				files.read(h, dataDirectory, path, "")
			}
		}
	}
	return files
}

// includedPaths returns the files and directories in the data directory that are part of the
// configuration.
func (f configFiles) includedPaths(dataDirectory string) (paths []string) {
	for name, text := range f {
		if strings.HasSuffix(name, confSuffix) {
			paths = append(paths, pathsInDataDir(dataDirectory, filepath.Dir(name), includePattern, text)...)
			paths = append(paths, pathsInDataDir(dataDirectory, "", authFilePattern, text)...)
		}
	}
	return paths
}

// referencedPaths returns the other paths in the data directory that the configuration references, such
// as keys.
func (f configFiles) referencedPaths(dataDirectory string, outside []byte) (paths []string) {
	texts := [][]byte{outside}
	for name, text := range f {
		if strings.HasSuffix(name, confSuffix) {
			texts = append(texts, text)
		}
	}
	hostsFiles := []string{"pg_hosts.conf"}
	for _, text := range texts {
		hostsFiles = append(hostsFiles, pathsInDataDir(dataDirectory, "", hostsFilePattern, text)...)
		for _, pattern := range []*regexp.Regexp{authFilePattern, serverKeyPattern, clientKeyPattern} {
			paths = append(paths, pathsInDataDir(dataDirectory, "", pattern, text)...)
		}
	}
	return append(paths, f.hostKeyPaths(dataDirectory, hostsFiles)...)
}

// hostKeyPaths returns the paths in the data directory that the given hosts files name, directly or in the files
// that they include.
func (f configFiles) hostKeyPaths(dataDirectory string, hostsFiles []string) (paths []string) {
	for i := 0; i < len(hostsFiles); i++ {
		text := []byte(strings.Join(host.ActiveLines(f[hostsFiles[i]]), "\n"))
		paths = append(paths, pathsInDataDir(dataDirectory, "", hostsFieldPattern, text)...)
		unquoted := bytes.ReplaceAll(text, []byte(`"`), []byte("'")) // A hosts file has double quotes.
		for _, included := range pathsInDataDir(dataDirectory, filepath.Dir(hostsFiles[i]), includePattern, unquoted) {
			paths = append(paths, included)
			for name := range f {
				if (name == included || filepath.Dir(name) == included) && !slices.Contains(hostsFiles, name) {
					hostsFiles = append(hostsFiles, name)
				}
			}
		}
	}
	return paths
}

// pathsInDataDir returns the paths that pattern finds in text and that lie in the data directory,
// relative to that directory. Relative paths in text are resolved against the subdirectory from.
func pathsInDataDir(dataDirectory, from string, pattern *regexp.Regexp, text []byte) (paths []string) {
	for _, m := range pattern.FindAllSubmatch(text, -1) {
		path := string(m[1]) + string(m[2])
		if !filepath.IsAbs(path) {
			path = filepath.Join(dataDirectory, from, path)
		}
		if path, err := filepath.Rel(dataDirectory, path); err == nil && filepath.IsLocal(path) && path != "." {
			paths = append(paths, path)
		}
	}
	return paths
}

// read adds files from the subdirectory sub: the file named only or, if only is "", all *.conf files.
// At the top of the data directory it adds all files. It skips unreadable files and scripts, so the
// node gets the source's versions of those.
func (f configFiles) read(h host.Host, dataDirectory, sub, only string) {
	entries, err := h.ReadDir(filepath.Join(dataDirectory, sub))
	if err != nil {
		return
	}
	for _, e := range entries {
		info, err := e.Info()
		copyable := err == nil && info.Mode().IsRegular() && info.Size() <= maxConfigFileSize && !excludedFiles.MatchString(e.Name())
		wanted := e.Name() == only || (only == "" && (sub == "" || strings.HasSuffix(e.Name(), confSuffix)))
		if !copyable || !wanted {
			continue
		}
		name := filepath.Join(sub, e.Name())
		if data, err := h.ReadFile(filepath.Join(dataDirectory, name)); err == nil && !bytes.HasPrefix(data, []byte("#!")) {
			f[name] = data
		}
	}
}

// write writes the files into dir. If the node's postgresql.conf is outside its data directory, write
// removes the one that was copied into dir, which would otherwise take precedence.
func (f configFiles) write(h host.Host, dir string) error {
	if len(f) > 0 && f["postgresql.conf"] == nil {
		if err := h.RemoveAll(filepath.Join(dir, "postgresql.conf")); err != nil {
			return fmt.Errorf("could not restore the node's configuration: %w", err)
		}
	}
	for name, data := range f {
		path := filepath.Join(dir, name)
		if err := h.MkdirAll(filepath.Dir(path), 0o750); err != nil {
			return fmt.Errorf("could not restore the node's configuration: %w", err)
		}
		if err := h.WriteFile(path, data, configFileMode(name)); err != nil {
			return fmt.Errorf("could not restore the node's configuration: %w", err)
		}
	}
	return nil
}

// configFileMode returns the mode for a file. Keys and passwords get no group access, because
// PostgreSQL would reject them.
func configFileMode(name string) fs.FileMode {
	if name == startOptionsFile || strings.HasSuffix(name, confSuffix) {
		return host.ServerFileMode
	}
	return 0o600
}
