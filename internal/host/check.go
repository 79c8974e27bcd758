package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
)

// Readiness is the result of Check.
type Readiness struct {
	User    string // User is the operating system user that commands run as.
	BinDir  string // BinDir is the directory of the PostgreSQL programs.
	Missing bool   // Missing is set if there is no data directory. A rebuild would create it.
}

// requiredPrograms lists the programs that recovery and failover run.
func requiredPrograms() []string {
	return []string{"postgres", "pg_ctl", "pg_controldata", "pg_waldump", "pg_basebackup", "pg_verifybackup", "pg_rewind"}
}

// Check tests whether a node's host allows everything that recovery and failover need. It changes
// nothing. major is the PostgreSQL version to look for if there is no data directory, or 0 for the
// newest. The error joins all problems, and each of them includes its remedy.
func Check(ctx context.Context, h Host, dataDirectory string, major int) (Readiness, error) {
	c := checker{Host: h, ctx: ctx, dir: ResolveDataDir(ctx, h, filepath.Clean(dataDirectory))}
	user, err := c.output("id", "-un")
	if err != nil {
		return Readiness{}, err
	}
	r := Readiness{User: user}
	exists, err := h.Exists(c.dir)
	r.Missing = err == nil && !exists
	if err == nil && exists {
		err = c.checkOwner(user)
	}
	bin, binErr := c.checkPrograms(major)
	r.BinDir = bin
	return r, errors.Join(err, c.checkParentDir(user), binErr)
}

type checker struct {
	Host
	ctx context.Context
	dir string
}

// output runs a command and returns its standard output without the final newline.
func (c checker) output(path string, args ...string) (string, error) {
	out, err := c.Run(c.ctx, Command{Path: path, Args: args, Env: []string{"LC_ALL=C"}})
	return strings.TrimSuffix(string(out), "\n"), err
}

func (c checker) checkOwner(user string) error {
	owner, err := c.output("stat", "-L", "-c", "%U", "--", c.dir)
	if err != nil {
		return fmt.Errorf("data_directory: %w", err)
	}
	if owner != user {
		return fmt.Errorf("data_directory %s belongs to user %s, but commands run as %s: connect as %s (ssh.user), or run "+
			"pgherd as that user or as root",
			c.dir, owner, user, owner)
	}
	if _, err := c.ReadDir(c.dir); err != nil {
		return fmt.Errorf("data_directory %s is not readable by user %s: %w", c.dir, user, err)
	}
	return nil
}

// checkParentDir checks that the parent of the data directory is writable. A rebuild creates the new
// data directory there, and the server log is written there.
func (c checker) checkParentDir(user string) error {
	parent := filepath.Dir(c.dir)
	_, err := c.output("test", "-d", parent, "-a", "-w", parent)
	if exit, ok := errors.AsType[*ExitError](err); ok && exit.Code == 1 {
		return fmt.Errorf("user %s cannot write to %s, where a rebuild creates the new data directory next to the old one: "+
			"create that directory and make %s its owner", user, parent, user)
	}
	return err
}

func (c checker) checkPrograms(major int) (bin string, err error) {
	_, versionErr := MajorVersion(c, c.dir)
	if errors.Is(versionErr, fs.ErrNotExist) && major > 0 {
		bin, err = FindMajor(c.ctx, c, major)
	} else {
		bin, err = FindBinaries(c.ctx, c, c.dir)
	}
	if err != nil {
		return "", err
	}
	for _, name := range requiredPrograms() {
		exists, err := c.Exists(filepath.Join(bin, name))
		if err != nil {
			return bin, err
		}
		if !exists {
			return bin, fmt.Errorf("%s does not contain %s: install the complete server package", bin, name)
		}
	}
	_, err = c.output(filepath.Join(bin, "pg_ctl"), "--version")
	return bin, err
}

// FindInaccessibleFile returns a file in the data directory that the server lacks permission to use, or
// "" if there is none. Such a file was usually created by root. The server keeps running, but cannot be
// restarted, copied or rewound. Configuration files and keys only need to be readable. The search does
// not descend into the database directories, which may be very large.
func (i *Instance) FindInaccessibleFile(ctx context.Context) (string, error) {
	const script = `cd -- "$1" && find . -ignore_readdir_race -maxdepth 2 ! -type l "(" ! -readable -o -path "./*/*" ! -writable ! -user "$(id -u)" ")" -print -quit 2>/dev/null || :`
	out, err := i.host.Run(ctx, Command{Path: "sh", Args: []string{"-c", script, "pgherd", i.node.DataDirectory}})
	if err != nil {
		return "", i.wrapError("could not check file permissions in the data directory", err)
	}
	return strings.TrimPrefix(strings.TrimSuffix(string(out), "\n"), "./"), nil
}
