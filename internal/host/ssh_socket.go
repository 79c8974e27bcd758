package host

import (
	"crypto/rand"
	"net"
	"os"
	"path/filepath"
	"syscall"
)

// canShareAt reports whether ssh can use socket as its ControlPath. If ssh cannot create the socket, as on a disk that
// is full or read-only, it fails as if the host were unreachable.
func canShareAt(socket string) bool {
	if !ensureOwnDirectory(filepath.Dir(socket)) {
		return false
	}
	if master, err := net.Dial("unix", socket); err == nil {
		return master.Close() == nil
	}
	trial, err := net.Listen("unix", socket+"."+rand.Text()[:16]) // ssh begins with a name of this length too.
	return err == nil && trial.Close() == nil
}

// ensureOwnDirectory creates dir again if a cleaner of temporary files has removed it, and reports whether it
// belongs to this user. Another user could have taken the name meanwhile, and would receive the commands.
func ensureOwnDirectory(dir string) bool {
	var info syscall.Stat_t
	if err := syscall.Lstat(dir, &info); err != nil {
		_ = os.Mkdir(dir, 0o700) // Another command may be faster.
	}
	return syscall.Lstat(dir, &info) == nil && info.Mode&syscall.S_IFMT == syscall.S_IFDIR && int(info.Uid) == os.Geteuid()
}
