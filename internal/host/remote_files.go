package host

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// remoteFiles implements the file and process operations of a Host with small shell scripts, for a host
// that is reachable only through commands. The scripts run as the SSH user.
type remoteFiles struct {
	remote *Remote
}

const (
	fileOpTimeout = 5 * time.Second // fileOpTimeout limits an operation on one file, not counting the connect.
	// dirOpTimeout limits an operation on a whole directory. A lost connection is detected sooner.
	dirOpTimeout = 10 * time.Minute
	maxListing   = 256 << 20 // maxListing is in bytes. The directory of a database may have millions of files.
)

// runScript runs a script with the arguments $1, $2 and so on. Errors name the first argument.
func (f remoteFiles) runScript(timeout time.Duration, stdin []byte, script string, args ...string) ([]byte, error) {
	return f.runScriptUpTo(maxOutput, timeout, stdin, script, args...)
}

// runScriptUpTo is runScript for a script that may print limit bytes.
func (f remoteFiles) runScriptUpTo(limit int, timeout time.Duration, stdin []byte, script string, args ...string) ([]byte, error) {
	timeout += f.remote.config.ConnectTimeout
	timeoutErr := fmt.Errorf("ssh %s: %w: no response within %v", f.remote, cluster.ErrHostUnreachable, timeout)
	ctx, cancel := context.WithTimeoutCause(context.Background(), timeout, timeoutErr)
	defer cancel()
	c := Command{Path: "sh", Args: append([]string{"-c", script, "pgherd"}, args...), Env: []string{"LC_ALL=C"}, outputLimit: limit}
	if stdin != nil {
		c.Stdin = bytes.NewReader(stdin)
	}
	out, err := f.remote.run(ctx, c, 0)
	return out, fileError(err, args[0])
}

func (f remoteFiles) runFileScript(script string, args ...string) ([]byte, error) {
	return f.runScript(fileOpTimeout, nil, script, args...)
}

// fileError maps the C library's error message in a tool's output to the matching fs error.
func fileError(err error, path string) error {
	var exit *ExitError
	if !errors.As(err, &exit) || exit.Code < 0 {
		return err
	}
	for message, reason := range map[string]error{
		"No such file or directory": fs.ErrNotExist, "No such process": fs.ErrNotExist, "File exists": fs.ErrExist,
		"Permission denied": fs.ErrPermission, "Operation not permitted": fs.ErrPermission,
	} {
		if strings.HasSuffix(exit.Stderr, message) {
			return fmt.Errorf("%s: %w", path, reason)
		}
	}
	exit.Program = path
	return exit
}

func (f remoteFiles) ReadFile(path string) ([]byte, error) {
	return f.runFileScript(`exec cat -- "$1"`, path)
}

func (f remoteFiles) Tail(path string, n int64) ([]byte, error) {
	return f.runFileScript(`exec tail -c "$2" -- "$1"`, path, strconv.FormatInt(n, 10))
}

// WriteFile checks the size of the received data, because the connection may break at any byte.
func (f remoteFiles) WriteFile(path string, data []byte, mode fs.FileMode) error {
	const script = `set -e
new=$(mktemp -- "$2/.pgherd.XXXXXXXXXX")
trap 'rm -f -- "$new"' EXIT
cat >"$new"
[ "$(stat -c %s -- "$new")" = "$4" ]
chmod -- "$3" "$new"
sync -- "$new"
mv -fT -- "$new" "$1"
trap - EXIT
sync -- "$2"`
	if data == nil {
		data = []byte{}
	}
	_, err := f.runScript(fileOpTimeout, data, script, path, filepath.Dir(path), octal(mode), strconv.Itoa(len(data)))
	return err
}

func octal(mode fs.FileMode) string { return strconv.FormatUint(uint64(mode.Perm()), 8) }

func (f remoteFiles) Rename(old, new string) error {
	_, err := f.runFileScript(`mv -fT -- "$1" "$2" && sync -- "$3" "$4"`, old, new, filepath.Dir(old), filepath.Dir(new))
	return err
}

func (f remoteFiles) RemoveAll(path string) error {
	const script = `[ -e "$1" ] || [ -L "$1" ] || exec rm -rf -- "$1"
rm -rf -- "$1" && exec sync -- "$2"`
	_, err := f.runScript(dirOpTimeout, nil, script, path, filepath.Dir(filepath.Clean(path)))
	return err
}

func (f remoteFiles) MkdirAll(path string, mode fs.FileMode) error {
	_, err := f.runFileScript(`umask "$2" && exec mkdir -p -- "$1"`, path, octal(^mode))
	return err
}

func (f remoteFiles) Exists(path string) (bool, error) {
	_, err := f.runFileScript(`exec stat -- "$1" >/dev/null`, path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (f remoteFiles) ReadDir(path string) ([]fs.DirEntry, error) {
	out, err := f.runScriptUpTo(maxListing, fileOpTimeout, nil, `exec find "$1/" -mindepth 1 -maxdepth 1 -printf '%y%s/%f\0'`, path)
	if err != nil {
		return nil, err
	}
	var entries []fs.DirEntry
	for item := range strings.SplitSeq(string(out), "\x00") {
		if head, name, ok := strings.Cut(item, "/"); ok {
			size, err := strconv.ParseInt(head[1:], 10, 64)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			entries = append(entries, remoteDirEntry{name, head[0], size})
		}
	}
	return entries, nil
}

// remoteDirEntry is a name, find's file type letter and a size. It implements both fs.DirEntry and
// fs.FileInfo, without permissions or a modification time.
type remoteDirEntry struct {
	name       string
	typeLetter byte
	size       int64
}

func (e remoteDirEntry) Name() string               { return e.name }
func (e remoteDirEntry) IsDir() bool                { return e.typeLetter == 'd' }
func (e remoteDirEntry) Info() (fs.FileInfo, error) { return e, nil }
func (e remoteDirEntry) Size() int64                { return e.size }
func (e remoteDirEntry) Mode() fs.FileMode          { return e.Type() }
func (e remoteDirEntry) ModTime() time.Time         { return time.Time{} }
func (e remoteDirEntry) Sys() any                   { return nil }

func (e remoteDirEntry) Type() fs.FileMode {
	return map[byte]fs.FileMode{'f': 0, 'd': fs.ModeDir, 'l': fs.ModeSymlink, 'p': fs.ModeNamedPipe, 's': fs.ModeSocket,
		'c': fs.ModeDevice | fs.ModeCharDevice, 'b': fs.ModeDevice}[e.typeLetter]
}

func (f remoteFiles) FreeSpace(path string) (uint64, error) {
	const script = `at=$1
while [ ! -e "$at" ] && [ "$at" != / ]; do at=$(dirname -- "$at"); done
exec stat -f -c '%a %S' -- "$at"`
	out, err := f.runFileScript(script, path)
	if err != nil {
		return 0, err
	}
	var blocks, size uint64
	if _, err := fmt.Sscan(string(out), &blocks, &size); err != nil {
		return 0, fmt.Errorf("could not determine the free space of %s: %w", path, err)
	}
	return blocks * size, nil
}

func (f remoteFiles) DirSize(path string) (uint64, error) {
	const script = `ls -d -- "$1" >/dev/null && { find -L "$1/" -type f -printf '%s\n' 2>/dev/null | awk '{ n += $1 } END { printf "%.0f", n }'; }`
	out, err := f.runScript(dirOpTimeout, nil, script, path)
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(string(out), 10, 64)
}

func (f remoteFiles) RealPath(path string) (string, error) {
	out, err := f.runFileScript(`readlink -zev -- "$1"`, path)
	if IsDiskFailure(err) {
		out, err = f.runFileScript(`readlink -zmv -- "$1"`, path)
	}
	return strings.TrimSuffix(string(out), "\x00"), err
}

func (f remoteFiles) ProcessDir(pid int) (string, error) {
	out, err := f.runFileScript(`exec readlink -nv -- "/proc/$1/cwd"`, strconv.Itoa(pid))
	return string(out), err
}

// isServerInDirScript defines a shell function that tests whether process $pid is a PostgreSQL process
// whose working directory is $1. It compares inodes, so different paths to the same directory match. If the
// inode cannot be read, as on a disk that has failed, it compares the paths.
const isServerInDirScript = `works() {
	read -r name <"/proc/$pid/comm" && case $name in postgres|postmaster) ;; *) false ;; esac || return
	[ "/proc/$pid/cwd" -ef "$1" ] && return
	[ ! -e "/proc/$pid/cwd" ] && cwd=$(readlink "/proc/$pid/cwd") && [ "$cwd" = "$(readlink -m -- "$1")" ]
} 2>/dev/null
`

func (f remoteFiles) ServerProcesses(dir string) ([]int, error) {
	const script = isServerInDirScript + `for path in /proc/[0-9]*; do pid=${path#/proc/}; if works "$1"; then echo "$pid"; fi; done`
	out, err := f.runFileScript(script, dir)
	if err != nil {
		return nil, err
	}
	var pids []int
	for word := range strings.FieldsSeq(string(out)) {
		pid, err := strconv.Atoi(word)
		if err != nil {
			return nil, fmt.Errorf("could not list the server processes in %s: %w", dir, err)
		}
		pids = append(pids, pid)
	}
	return pids, nil
}

// KillServerProcess cannot use a pidfd on a remote host. The PID could be reused between the check and
// the signal, but only if the PIDs wrapped around within about a millisecond.
func (f remoteFiles) KillServerProcess(pid int, dir string) error {
	_, err := f.runFileScript(isServerInDirScript+`pid=$2; if works "$1" && ! kill -KILL "$pid" && works "$1"; then exit 1; fi`, dir, strconv.Itoa(pid))
	return err
}
