package main

import (
	"context"
	"flag"
	"io"
	"os"
	"time"

	"github.com/pgherd/pgherd/cmd/internal/bugreport"
)

const bugreportUsage = "[--config pgherd.yaml] [--output FILE] [--user NAME] [--host HOST] [--port PORT] [--timeout 10s]"

const bugreportHelp = `Writes an archive to attach to a bug report: the versions, the configuration, CHECK, the
main views, recent events, the traces of crashes, the stacks, and heap and CPU profiles. It has
no passwords, shell commands or constants of statements, and pgherd keeps running.

It logs in to the console as --user, PGUSER or the first of console.admin_users, with the
password from PGPASSWORD, from ~/.pgpass, or else from a pipe on the standard input. If the
console does not answer within --timeout, it saves what it finds in state_dir, and the stacks.
For that, run it as root or as pgherd's user.

  pgherd bugreport --config /etc/pgherd/pgherd.yaml
  pgherd bugreport --host 10.0.0.5 --port 9999 --user admin --output report.tar.gz`

func bugreportCommand(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("bugreport", flag.ContinueOnError)
	o := bugreport.Options{Version: version, Input: os.Stdin}
	flags.StringVar(&o.Config, "config", "pgherd.yaml", "configuration `file`")
	flags.StringVar(&o.Output, "output", "", "`file` to create, or - for the standard output; by default, its name has the time")
	flags.StringVar(&o.User, "user", "", "`name` of an administrator of the console")
	flags.StringVar(&o.Host, "host", "", "`host` or socket directory of pgherd, instead of the file's listen")
	flags.StringVar(&o.Port, "port", "", "client `port` of pgherd, instead of the file's listen")
	flags.DurationVar(&o.Timeout, "timeout", 10*time.Second, "how long to wait for a login, and for the stacks of a process that hangs")
	if err := parseFlags(flags, args); err != nil {
		return err
	}
	return bugreport.Run(ctx, o, out, os.Stderr)
}
