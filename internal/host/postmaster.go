package host

import (
	"errors"
	"io/fs"
	"strconv"
	"strings"
)

// postmaster identifies one run of a server.
type postmaster struct {
	pid     int // pid is 0 if there is none.
	started string
}

// pidFile has the contents of postmaster.pid.
type pidFile struct {
	postmaster
	status string // status is starting, ready, standby or stopping.
	blank  bool   // blank is set if the file exists, but isBlank.
}

func (i *Instance) readPidFile() (pidFile, error) {
	data, err := i.host.ReadFile(i.file("postmaster.pid"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return pidFile{}, i.wrapError("could not read postmaster.pid", err)
	}
	if err == nil && isBlank(data) {
		return pidFile{blank: true}, nil
	}
	var lines [8]string
	copy(lines[:], strings.Split(string(data), "\n"))
	pid, err := strconv.Atoi(strings.TrimSpace(lines[0]))
	if err != nil {
		return pidFile{}, nil // The file is missing or still being written, so the server is not running yet.
	}
	pid = max(pid, -pid) // The PID is negative in single-user mode.
	return pidFile{postmaster: postmaster{pid, lines[2]}, status: strings.TrimSpace(lines[7])}, nil
}

// postmasterPID returns the PID in postmaster.pid, or 0 if there is none.
func (i *Instance) postmasterPID() (int, error) {
	p, err := i.readPidFile()
	return p.pid, err
}

// Running reports whether postmaster.pid names a live process whose working directory is this data
// directory. A process that has reused the PID does not count, and neither does a server whose
// directory was moved away.
func (i *Instance) Running() (bool, error) {
	p, err := i.runningPostmaster()
	return p.pid != 0, err
}

// runningPostmaster returns the zero value unless the server is Running.
func (i *Instance) runningPostmaster() (pidFile, error) {
	p, err := i.readPidFile()
	if err != nil || p.pid == 0 {
		return pidFile{}, err
	}
	switch dir, err := i.host.ProcessDir(p.pid); {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission):
		// The process has exited, and another user's process may have its PID.
	case err != nil:
		return pidFile{}, i.wrapError("could not check whether the server is running", err)
	case sameDir(i.host, dir, i.node.DataDirectory):
		return p, nil
	}
	return pidFile{}, nil
}
