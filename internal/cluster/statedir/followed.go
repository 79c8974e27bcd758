package statedir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host/durable"
)

// Followed takes the place of a Store for a cluster that others manage. It keeps the record in memory, and only its
// DetachedServers in the file pgherd.detached, as a JSON array, and its Switches in pgherd.changes.
type Followed struct {
	mu   sync.Mutex // mu guards the fields below.
	path string     // path is "" if nothing is written.
	last cluster.Record
	// inFile is what the file has.
	inFile  []cluster.DetachedServer
	changes changesFile
}

// OpenFollowed loads the stored parts of the record from dir. If dir is "", they are forgotten when the process ends.
func OpenFollowed(dir string) (*Followed, error) {
	f := &Followed{last: cluster.Record{Primary: cluster.NoNode}}
	if dir == "" {
		return f, nil
	}
	if err := f.changes.read(dir); err != nil {
		return nil, err
	}
	f.last.Nodes, f.last.Switches = f.changes.Nodes, f.changes.Switches
	f.path = filepath.Join(dir, "pgherd.detached")
	data, err := os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &f.inFile)
	}
	if err != nil {
		return nil, fmt.Errorf("could not read the detached nodes from %s: %w; remove the file, start pgherd and repeat DETACH NODE", f.path, err)
	}
	f.last.DetachedServers = f.inFile
	return f, nil
}

// Load returns the record as last saved.
func (f *Followed) Load() cluster.Record {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.last
}

// Save replaces the record. It writes only the files whose content has changed.
func (f *Followed) Save(r cluster.Record) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last = r
	if f.path == "" {
		return nil
	}
	return errors.Join(f.saveDetached(r), f.changes.update(filepath.Dir(f.path), r))
}

func (f *Followed) saveDetached(r cluster.Record) error {
	if slices.Equal(r.DetachedServers, f.inFile) {
		return nil
	}
	data, err := json.Marshal(append([]cluster.DetachedServer{}, r.DetachedServers...))
	if err == nil {
		err = durable.WriteFile(f.path, data)
	}
	if err != nil {
		return fmt.Errorf("could not save the detached nodes, so a restart would forget the change: %w", err)
	}
	f.inFile = r.DetachedServers
	return nil
}

// Release leaves the file to the new process of a takeover.
func (f *Followed) Release() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.path = ""
}

// CheckWritable returns nil, because no failover depends on the file.
func (f *Followed) CheckWritable() error { return nil }
