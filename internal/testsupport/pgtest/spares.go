package pgtest

import (
	"os"
	"path/filepath"
	"strconv"
	"sync"
)

// Copying the template and removing the copy cost more than most tests do. A test changes few of its files,
// so the data directories of finished tests are kept, and only the files that differ are copied again.

// spareDirs holds those data directories.
type spareDirs struct {
	mu      sync.Mutex // mu guards the fields below.
	enabled bool       // enabled is set by Run, which removes the directories at the end.
	parent  string     // parent is "" until the first directory is kept.
	kept    int
	free    map[*fileTree][]string // free has the directories by the template from which they were copied.
}

var spares = spareDirs{free: map[*fileTree][]string{}}

// keep takes over a data directory that is no longer used, if it can be moved.
func (s *spareDirs) keep(template *fileTree, dir string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if info, err := os.Lstat(dir); !s.enabled || err != nil || !info.IsDir() {
		return
	}
	if s.parent == "" {
		parent, err := os.MkdirTemp(scratchDir(), "pgherd-spares-")
		if err != nil {
			return
		}
		s.parent = parent
	}
	s.kept++
	if path := filepath.Join(s.parent, strconv.Itoa(s.kept)); os.Rename(dir, path) == nil {
		s.free[template] = append(s.free[template], path)
	}
}

// take moves a kept copy of the template to dir, if there is one.
func (s *spareDirs) take(template *fileTree, dir string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	free := s.free[template]
	if len(free) == 0 {
		return
	}
	if err := os.Rename(free[0], dir); err == nil {
		s.free[template] = free[1:]
	}
}

func (s *spareDirs) removeAll() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.enabled = false
	clear(s.free)
	return os.RemoveAll(s.parent)
}
