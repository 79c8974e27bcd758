package statedir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host/durable"
)

const changesName = "pgherd.changes"

// changesFile holds the changes of primary in a cluster that others manage. The fields are those of cluster.Record.
type changesFile struct {
	Nodes    []string         `json:"Nodes"`
	Switches []cluster.Switch `json:"Switches"`
}

func (c *changesFile) read(dir string) error {
	path := filepath.Join(dir, changesName)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(data, c)
	}
	if err != nil {
		return fmt.Errorf("could not read the changes of primary from %s: %w; remove the file to start without them", path, err)
	}
	return nil
}

// update writes the file if r has other changes.
func (c *changesFile) update(dir string, r cluster.Record) error {
	if slices.Equal(r.Switches, c.Switches) {
		return nil
	}
	next := changesFile{r.Nodes, r.Switches}
	data, err := json.Marshal(next)
	if err == nil {
		err = durable.WriteFile(filepath.Join(dir, changesName), data)
	}
	if err != nil {
		return fmt.Errorf("could not save the changes of primary, so a restart would forget the last one: %w", err)
	}
	*c = next
	return nil
}
