package statedir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host/durable"
)

// ErrDamaged is returned by OpenStore if the state file exists but cannot be trusted. The error names
// the file and the remedy. Starting without the file's contents could let a returning old primary
// accept writes.
var ErrDamaged = errors.New("the state file is damaged")

// damagedStateRemedy is appended to every error about a state file that cannot be decoded.
const damagedStateRemedy = "stop every PostgreSQL node that must not be the primary, move the file away and start pgherd again; pgherd " +
	"then asks the nodes which one is the primary; repeat DETACH NODE for the nodes that were detached"

// Store saves the Record in one file, which it replaces atomically and syncs to disk. It supports one
// writer and any number of concurrent readers.
type Store struct {
	path string

	mu   sync.Mutex // mu guards last. The single writer may read last without it.
	last cluster.Record
}

// formatVersion is the version of the state file's format.
const formatVersion = 1

type envelope struct {
	Version int             `json:"Version"`
	CRC32   uint32          `json:"CRC32"`
	Record  json.RawMessage `json:"Record"`
}

// OpenStore creates dir with mode 0700 if it is missing, and loads the state file if there is one.
func OpenStore(dir string) (*Store, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("state_dir: %w", err)
	}
	return loadStore(dir)
}

// CheckStore returns the error with which OpenStore would refuse the state file. It creates nothing.
func CheckStore(dir string) error {
	_, err := loadStore(dir)
	if errors.Is(err, ErrDamaged) { // A running pgherd may have been overwriting the file.
		_, err = loadStore(dir)
	}
	return err
}

func loadStore(dir string) (*Store, error) {
	s := &Store{path: filepath.Join(dir, "pgherd.state"), last: cluster.Record{Primary: cluster.NoNode}}
	data, err := os.ReadFile(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return nil, fmt.Errorf("state file: %w", err)
	}
	if err := s.decode(data); err != nil {
		return nil, fmt.Errorf("%s: %w; %s", s.path, err, damagedStateRemedy)
	}
	return s, nil
}

func (s *Store) decode(data []byte) error {
	var e envelope
	if err := json.Unmarshal(data, &e); err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if e.Version != formatVersion {
		return fmt.Errorf("%w or was written by another version of pgherd: its format is %d, expected %d", ErrDamaged, e.Version, formatVersion)
	}
	if crc32.ChecksumIEEE(e.Record) != e.CRC32 {
		return fmt.Errorf("%w: its checksum does not match", ErrDamaged)
	}
	if err := json.Unmarshal(e.Record, &s.last); err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return nil
}

// Load returns the record as last saved.
func (s *Store) Load() cluster.Record {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// Missing reports whether the file does not exist.
func (s *Store) Missing() bool {
	_, err := os.Stat(s.path)
	return errors.Is(err, fs.ErrNotExist)
}

// Save writes r durably before it returns. An epoch lower than the stored one
// is refused with ErrStaleEpoch.
func (s *Store) Save(r cluster.Record) error {
	if r.Epoch < s.last.Epoch {
		return fmt.Errorf("%w: cannot replace epoch %d with epoch %d", cluster.ErrStaleEpoch, s.last.Epoch, r.Epoch)
	}
	body, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("state file: %w", err)
	}
	data, err := json.Marshal(envelope{Version: formatVersion, CRC32: crc32.ChecksumIEEE(body), Record: body})
	if err != nil {
		return fmt.Errorf("state file: %w", err)
	}
	if err := replaceFile(s.path, data); err != nil {
		return fmt.Errorf("state file: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = r
	return nil
}

// CheckWritable returns the error with which Save would fail, as far as that can be determined without
// writing.
func (s *Store) CheckWritable() error {
	for _, path := range []string{filepath.Dir(s.path), s.path, s.path + ".tmp"} {
		if err := unix.Access(path, unix.W_OK); err != nil && (path == filepath.Dir(s.path) || !errors.Is(err, fs.ErrNotExist)) {
			return &fs.PathError{Op: "write", Path: path, Err: err}
		}
	}
	return nil
}

// minFileSize is the size to which the state file is padded. The space is reused in place, so that a
// full disk does not prevent pgherd from recording a new primary.
const minFileSize = 16 << 10

// replaceFile atomically and durably replaces the contents of path with data. The previous file is kept
// as path.tmp, and the next call overwrites it.
func replaceFile(path string, data []byte) error {
	tmp := path + ".tmp"
	if pad := minFileSize - len(data); pad > 0 {
		data = append(data, bytes.Repeat([]byte{'\n'}, pad)...)
	}
	if err := overwriteFile(tmp, data); err != nil {
		return err
	}
	if unix.Renameat2(unix.AT_FDCWD, tmp, unix.AT_FDCWD, path, unix.RENAME_EXCHANGE) != nil {
		// path does not exist yet, or the file system cannot exchange files.
		if err := os.Rename(tmp, path); err != nil {
			return err
		}
		_ = overwriteFile(tmp, data) // Reserve disk space for the next call.
	}
	return durable.SyncDir(filepath.Dir(path))
}

// overwriteFile writes data over the start of a file and only then truncates it, so that the file keeps
// its allocated blocks.
func overwriteFile(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Truncate(int64(len(data)))
	}
	return errors.Join(err, f.Sync(), f.Close())
}
