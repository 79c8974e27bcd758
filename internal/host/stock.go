package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/sql"
)

// This file recognizes what PostgreSQL's packages create on a new host, and creates it if they have not.

// stockValues has the parameters that initdb and pg_createcluster set. Those with an empty value depend on the host.
var stockValues = map[string]string{
	"max_connections": "100", "shared_buffers": "128MB", "max_wal_size": "1GB", "min_wal_size": "80MB", "autovacuum_worker_slots": "16",
	"log_line_prefix": "%m [%p] %q%u@%d ", "dynamic_shared_memory_type": "posix", "password_encryption": "md5", "ssl": "",
	"ssl_cert_file": "/etc/ssl/certs/ssl-cert-snakeoil.pem", "ssl_key_file": "/etc/ssl/private/ssl-cert-snakeoil.key",
	"data_directory": "", "hba_file": "", "ident_file": "", "hosts_file": "", "external_pid_file": "", "port": "", "unix_socket_directories": "",
	"cluster_name": "", "stats_temp_directory": "", "log_timezone": "", "timezone": "", "datestyle": "",
	"lc_messages": "", "lc_monetary": "", "lc_numeric": "", "lc_time": "", "default_text_search_config": "",
}

// AreStockSettings reports whether the result of ReadSettings is that of a configuration that nobody has edited.
func AreStockSettings(values map[string]string) bool {
	for name, value := range values {
		if stock, known := stockValues[name]; !known || (stock != "" && stock != value) {
			return false
		}
	}
	return len(values) > 0
}

var stockRule = regexp.MustCompile(`^(local all postgres|local (all|replication) all|host (all|replication) all (127\.0\.0\.1/32|::1/128)) (peer|ident|md5|scram-sha-256)$`)

// IsStockHBA reports whether the text of a pg_hba.conf has the rules that the packages write, and no others.
func IsStockHBA(text []byte) bool {
	rules := ActiveLines(text)
	return len(rules) >= 6 && !slices.ContainsFunc(rules, func(rule string) bool { return !stockRule.MatchString(rule) })
}

// ActiveLines returns the lines of a file that are not comments, with single spaces between their words.
func ActiveLines(text []byte) (lines []string) {
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		if words := strings.Fields(line); len(words) > 0 {
			lines = append(lines, strings.Join(words, " "))
		}
	}
	return lines
}

// initialDatabases counts template0, template1 and postgres.
const initialDatabases = 3

// IsUnused reports whether no database, table or tablespace has been created in the data directory. The files of
// those are named after their OIDs.
func (i *Instance) IsUnused(ctx context.Context) (bool, error) {
	entries, err := i.host.ReadDir(i.file("base"))
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return e.Name() == "pgsql_tmp" })
	if err != nil || len(entries) > initialDatabases { // A database from single-user mode has a low OID.
		return false, err
	}
	out, err := i.host.Run(ctx, Command{Path: "find", Args: []string{i.file("base"), i.file("pg_tblspc"), "-mindepth", "1",
		"-regex", `.*/[0-9][0-9][0-9][0-9][0-9][0-9]*`, "-printf", `%f\n`}})
	if errors.Is(err, errOutputTooLarge) {
		return false, nil
	}
	isUsers := func(name string) bool {
		oid, err := strconv.Atoi(name)
		return err != nil || oid >= sql.FirstUserOID
	}
	return err == nil && !slices.ContainsFunc(strings.Fields(string(out)), isUsers), err
}

// IsDebianConfig reports whether a postgresql.conf is where Debian's tools keep it.
func IsDebianConfig(path string) bool {
	_, _, ok := debianCluster(path)
	return ok
}

const createClusterProgram = "/usr/bin/pg_createcluster"

// CanCreateDebianCluster reports whether the host has Debian's tools for clusters.
func CanCreateDebianCluster(h Host) bool {
	exists, err := h.Exists(createClusterProgram)
	return err == nil && exists
}

// CreateDebianCluster creates the configuration of a Debian cluster for the data directory, which it leaves alone.
// pg_createcluster insists on running initdb, so that gets a temporary directory.
func (i *Instance) CreateDebianCluster(ctx context.Context, major int) error {
	name, port := filepath.Base(i.node.DataDirectory), strconv.Itoa(i.node.Port)
	root := filepath.Join(debianConfigRoot, strconv.Itoa(major))
	if taken, _ := i.host.Exists(filepath.Join(root, name)); taken || !clusterName.MatchString(name) { // pg_createcluster reports other errors.
		name = "port" + port
	}
	const script = `dir=$(mktemp -d) || exit; trap 'rm -rf "$dir"' EXIT; "$0" --datadir "$dir/data" "$@" -- --no-sync >/dev/null`
	_, err := i.host.Run(ctx, Command{Path: "sh", Args: []string{"-c", script, createClusterProgram, "--port", port, strconv.Itoa(major), name}})
	if err == nil {
		err = SetInFile(i.host, filepath.Join(root, name, "postgresql.conf"), map[string]string{"data_directory": i.node.DataDirectory})
	}
	if err != nil {
		return i.wrapError(fmt.Sprintf("could not create the cluster %d/%s", major, name), err)
	}
	return nil
}

var clusterName = regexp.MustCompile(`^\w[\w.]*$`)
