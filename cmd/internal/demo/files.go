package demo

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"strconv"
	"strings"
	"syscall"
	"text/template"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/cluster"
)

// configTemplate generates the demo's pgherd.yaml. It quotes strings as Go does, which is valid YAML for
// the strings that occur: paths and names without control characters.
var configTemplate = template.Must(template.New("pgherd.yaml").Parse(`# Written by pgherd demo. docs/configuration.md describes every key.

# Only programs on this host can connect.
listen: ["127.0.0.1:{{.Port}}"]
{{- if .Page}}
http: {listen: "127.0.0.1:{{.Page}}"}
{{- end}}

# access: local lets pgherd stop, start and rebuild the nodes, as the owner of
# data_directory.
nodes:
{{- range .Nodes}}
  - {host: {{.Host}}, port: {{.Port}}, data_directory: {{printf "%q" .DataDirectory}}, access: local, application_name: {{.Name}}}
{{- end}}

# The account that pgherd uses on the nodes. In the demo it is a superuser.
monitor: {user: demo, password: demo, database: postgres}

# FOR THE DEMO ONLY: any client that reaches the port can log in as any user in
# users.txt without a password. Elsewhere, omit type to get scram-sha-256.
# The nodes do require passwords, which pgherd takes from users.txt.
auth: {type: trust, users_file: users.txt}

pool: {mode: transaction, size: 20, max_clients: 1000}

state_dir: {{.State}}
{{- if .Name}}

# A fleet is several pgherd instances that act as one; see docs/fleet.md.
fleet: {name: {{.Name}}, secret_file: fleet.key, members: { {{- .Fleet -}} }}
# All writes go through the fleet, so a read need not always ask the primary.
routing: {see_outside_writes: false}
{{- end}}

# The admin console: psql -d pgpool. These users can run commands; other users
# can only view.
console:
  database: pgpool
  admin_users:
{{- range .Roles}}
    - {{printf "%q" .}}
{{- end}}
`))

func demoConfig(m demoMember, nodes []cluster.Node, roles []string) (string, error) {
	var b strings.Builder
	err := configTemplate.Execute(&b, struct {
		demoMember
		Nodes []cluster.Node
		Roles []string
	}{m, nodes, roles})
	return b.String(), err
}

// usersText returns the contents of a users_file in which every password is the user's name.
func usersText(roles []string) string {
	var b strings.Builder
	b.WriteString("; written by pgherd demo: every password is the user's name\n")
	for _, role := range roles {
		quoted := `"` + strings.ReplaceAll(role, `"`, `""`) + `"`
		fmt.Fprintln(&b, quoted, quoted)
	}
	return b.String()
}

// checkOwner rejects a directory that belongs to another user, because pgherd trusts the files in it.
// The default directory is in /tmp, where any user could have created it.
func checkOwner(dir string) error {
	info, err := os.Stat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("--dir: %w", err)
	}
	if !info.IsDir() {
		return fmt.Errorf("--dir: %s is not a directory", dir)
	}
	uid := info.Sys().(*syscall.Stat_t).Uid
	if int(uid) == os.Getuid() || (os.Getuid() == 0 && isPostgresOSUser(uid)) {
		return nil
	}
	return fmt.Errorf("--dir: %s belongs to another user (UID %d); choose another directory", dir, uid)
}

func isPostgresOSUser(uid uint32) bool {
	u, err := user.Lookup(postgresOSUser)
	return err == nil && u.Uid == strconv.FormatUint(uint64(uid), 10)
}

// openLog opens a log file for appending. It does not follow a symbolic link, because the directory may
// belong to another user.
func openLog(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND|unix.O_NOFOLLOW, 0o644)
}

// teeLogger returns a logger that writes warnings and errors to screen, and all messages of level info
// or higher to file.
func teeLogger(screen, file io.Writer) hclog.Logger {
	log := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "pgherd", Level: hclog.Warn, Output: screen})
	log.RegisterSink(hclog.NewSinkAdapter(&hclog.LoggerOptions{Name: "pgherd", Level: hclog.Info, Output: file}))
	return log
}
