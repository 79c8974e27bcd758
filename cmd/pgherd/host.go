package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"

	"github.com/pgherd/pgherd/internal/host"
)

func hostCommand(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("host", flag.ContinueOnError)
	keyFile := flags.String("key", "", "`file` with the public key to authorize")
	owner := flags.String("user", "postgres", "`name` of the data directory's owner")
	var units []string
	flags.Func("unit", "`name` of a further systemd unit that runs PostgreSQL", func(name string) error {
		units = append(units, name)
		return nil
	})
	if err := parseFlags(flags, args); err != nil {
		return err
	}
	key, err := readPublicKey(ctx, *keyFile)
	if err != nil {
		return fmt.Errorf("could not get the SSH public key: %w", err)
	}
	script, err := host.PrepareScript(*owner, string(key), units)
	if err == nil {
		_, err = io.WriteString(out, script)
	}
	return err
}

// defaultKeyScript prints the public key that ssh uses by default, and creates a key if there is none.
const defaultKeyScript = `for key in "$1/id_ed25519" "$1/id_ecdsa" "$1/id_rsa" ""; do [ ! -e "$key" ] || break; done
if [ -z "$key" ]; then
	key=$1/id_ed25519
	mkdir -p -m 700 "$1"
	ssh-keygen -q -t ed25519 -N '' -f "$key"
	echo "pgherd host: created $key" >&2
fi
echo "pgherd host: the script authorizes $key" >&2
ssh-keygen -y -P '' -f "$key"`

// readPublicKey reads file or, if that is "", the default key of the user that runs pgherd.
func readPublicKey(ctx context.Context, file string) ([]byte, error) {
	if file != "" {
		return os.ReadFile(file)
	}
	command := exec.CommandContext
	account, err := user.Current()
	if s := findService(ctx); s != nil {
		command, account, err = s.command, s.user, nil
		if os.Mkdir(account.HomeDir, 0o700) == nil { // systemd creates it only at the service's first start.
			err = os.Chown(account.HomeDir, int(numericID(account.Uid)), int(numericID(account.Gid)))
		}
	}
	if err != nil {
		return nil, err
	}
	cmd := command(ctx, "sh", "-ec", defaultKeyScript, "sh", filepath.Join(account.HomeDir, ".ssh"))
	cmd.Stderr = os.Stderr
	return cmd.Output()
}
