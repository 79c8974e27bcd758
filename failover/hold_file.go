package failover

import (
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host/durable"
)

// hold is the file in state_dir that marks the primary on a member's host. It is named after the server's systemd
// unit. While it exists, that unit starts only if pgherd is running, and so not at boot; see host.PrepareScript.
type hold struct {
	Address  string           `json:"Address"`
	Unit     string           `json:"Unit"`
	BootID   string           `json:"BootID"`
	Timeline cluster.Timeline `json:"Timeline"`
	Held     bool             `json:"Held"` // Held is explained at decide.OwnPrimary.
}

const holdSuffix = ".hold"

func holdFiles(dir string) (paths []string) {
	entries, _ := os.ReadDir(dir) // Saving reports a directory that cannot be used.
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), holdSuffix) {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths
}

// readHold returns the zero value unless dir has a valid file.
func readHold(dir string) hold {
	for _, path := range holdFiles(dir) {
		var h hold
		if data, err := os.ReadFile(path); err == nil && json.Unmarshal(data, &h) == nil {
			return h
		}
	}
	return hold{}
}

// save makes h the only such file in dir. The zero value leaves none.
func (h hold) save(dir string) (err error) {
	own := ""
	if h != (hold{}) {
		own = filepath.Join(dir, cmp.Or(h.Unit, "primary")+holdSuffix)
		data, _ := json.Marshal(h) // It has only plain fields.
		if err := durable.WriteFile(own, data); err != nil {
			return err // An earlier file still marks the primary.
		}
	}
	for _, path := range holdFiles(dir) {
		if path != own {
			err = errors.Join(err, os.Remove(path), durable.SyncDir(dir))
		}
	}
	return err
}
