package host

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/cluster"
)

// copyTLSFiles lets programs on the node's host log in the way pgherd does. The certificate and key
// files in conninfo belong to pgherd, may be on another host, and are not readable by the owner of the
// data directory. copyTLSFiles copies them next to the data directory and returns a conninfo that names
// the copies. cleanup removes the copies.
func (i *Instance) copyTLSFiles(conninfo cluster.Conninfo) (copied cluster.Conninfo, cleanup func() error, err error) {
	dir := i.node.DataDirectory + ".keys-pgherd"
	cleanup = func() error { return i.host.RemoveAll(dir) }
	copied = conninfo.Without("sslnegotiation") // Clients before version 17 reject it, and no server requires it.
	files, err := certs.ReadFiles(conninfo)
	if err != nil {
		return nil, nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(files)) {
		err := i.host.MkdirAll(dir, 0o700)
		if err == nil {
			err = i.host.WriteFile(filepath.Join(dir, key), files[key], 0o600)
		}
		if err != nil {
			_ = cleanup() // The first error is the one to report.
			return nil, nil, fmt.Errorf("%s: %w", key, err)
		}
		copied = copied.Set(key, filepath.Join(dir, key))
	}
	return copied, cleanup, nil
}
