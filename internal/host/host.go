package host

import (
	"context"
	"io"
	"io/fs"
)

// Host runs commands and accesses files on a node's host, as the owner of the node's data directory.
// Local and NewRemote create one. All paths are absolute.
type Host interface {
	// Run returns the command's standard output, at most 1 MiB. The error is an *ExitError if the
	// command ran and failed.
	Run(ctx context.Context, c Command) ([]byte, error)

	// ReadFile reads a whole file. On a remote host the limit is 1 MiB.
	ReadFile(path string) ([]byte, error)
	// Tail returns at most the last n bytes of a file.
	Tail(path string, n int64) ([]byte, error)
	// WriteFile replaces path atomically and durably.
	WriteFile(path string, data []byte, mode fs.FileMode) error
	// Rename and RemoveAll are durable when they return.
	Rename(old, new string) error
	RemoveAll(path string) error
	// MkdirAll creates the missing directories of path and assigns them to the owner.
	MkdirAll(path string, mode fs.FileMode) error
	Exists(path string) (bool, error)
	// ReadDir lists a directory. The entries include their types and sizes.
	ReadDir(path string) ([]fs.DirEntry, error)
	// FreeSpace returns the free bytes on the file system that contains path, or that would contain it.
	FreeSpace(path string) (uint64, error)
	// DirSize returns the total size in bytes of the files under path. It follows the symbolic links of
	// pg_tblspc and pg_wal.
	DirSize(path string) (uint64, error)
	// RealPath resolves the symbolic links in path, except those on a disk that has failed.
	RealPath(path string) (string, error)
	// ProcessDir returns the working directory of a live process, or fs.ErrNotExist if there is no such
	// process.
	ProcessDir(pid int) (string, error)
	// ServerProcesses returns the PIDs of the live PostgreSQL processes whose working directory is dir.
	ServerProcesses(dir string) ([]int, error)
	// KillServerProcess sends SIGKILL to a process if it is one of ServerProcesses(dir).
	KillServerProcess(pid int, dir string) error
}

// ServerFileMode is the mode of a server's own files. As in PostgreSQL, the group can read them if it
// has access to the data directory (initdb --allow-group-access).
const ServerFileMode fs.FileMode = 0o640

// Command is one program to run. It gets a minimal environment (such as PATH, HOME and USER) plus Env.
type Command struct {
	Path   string // Path is absolute, or a name to look up in PATH.
	Args   []string
	Env    []string // Env has entries of the form NAME=value.
	Dir    string   // Dir is the working directory. The default is "/".
	Stdin  io.Reader
	Stderr func(line string) // Stderr, if not nil, gets each line as it arrives. Lines end with \n or \r.
	// Privileged runs the command as root instead of as the owner, if pgherd is root.
	Privileged bool

	// onRemoteStart is set for ssh, and is called when it prints remoteStart. Earlier lines are then discarded.
	onRemoteStart func()
	outputLimit   int // outputLimit replaces maxOutput, unless it is 0.
}
