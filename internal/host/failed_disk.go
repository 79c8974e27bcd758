package host

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/pgherd/pgherd/internal/cluster"
)

// A server must be stopped even if its disk has failed. No file can be read then, and XFS even refuses stat. The
// kernel still names the working directory of each process, which is enough to find the server and to kill it.

// diskFailures lists the errors of a file system that is shut down, corrupt or disconnected. A missing permission
// is not among them, because that also hides the server's processes.
var diskFailures = []syscall.Errno{syscall.EIO, syscall.EUCLEAN, syscall.EBADMSG, syscall.ENXIO, syscall.ENODEV,
	syscall.ESTALE, syscall.ENOTCONN}

// IsDiskFailure reports whether err comes from a file whose disk has failed.
func IsDiskFailure(err error) bool {
	if exit, ok := errors.AsType[*ExitError](err); ok && endsWithDiskFailure(exit.Stderr) {
		return true
	}
	errno, _ := errors.AsType[syscall.Errno](err)
	return slices.Contains(diskFailures, errno)
}

// endsWithDiskFailure is IsDiskFailure for the message of a program in the C locale.
func endsWithDiskFailure(message string) bool {
	return slices.ContainsFunc(diskFailures, func(e syscall.Errno) bool {
		return strings.HasSuffix(strings.ToLower(message), ": "+e.Error())
	})
}

// OpenWithoutPrograms returns an Instance whose programs could not be found, for the given reason. It can stop its
// server in the mode Immediate. Whatever needs a program fails with that reason.
func OpenWithoutPrograms(h Host, node cluster.Node, reason error) *Instance {
	i := Open(h, node, "")
	i.binErr = reason
	return i
}

// maxLinks is the number of symbolic links that Linux follows in a path.
const maxLinks = 40

// followReadableLinks resolves up to limit symbolic links in a local path, and keeps the parts that cannot be read.
func followReadableLinks(path string, limit int) string {
	resolved, names := "/", strings.Split(path, "/")
	for at, name := range names {
		target, err := os.Readlink(filepath.Join(resolved, name))
		if err != nil || limit == 0 {
			resolved = filepath.Join(resolved, name)
			continue
		}
		if !filepath.IsAbs(target) {
			target = resolved + "/" + target
		}
		return followReadableLinks(target+"/"+strings.Join(names[at+1:], "/"), limit-1)
	}
	return resolved
}

// isBlank reports whether a file is empty or has only zero bytes, as a power failure leaves one that was not flushed.
func isBlank(data []byte) bool { return strings.Trim(string(data), "\x00") == "" }
