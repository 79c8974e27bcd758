// Package durable changes local files so that the change survives a crash.
package durable

import (
	"errors"
	"os"
	"path/filepath"
)

// WriteFile atomically replaces the contents of path, with mode 0600. It writes to path.tmp first, so
// only one caller at a time may write a path.
func WriteFile(path string, data []byte) error {
	f, err := os.OpenFile(path+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := Replace(path, f, data); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// Replace writes data to the new file tmp, closes it and renames it to path. After an error it removes
// tmp, which must not take space from a full disk. The caller then syncs the directory.
func Replace(path string, tmp *os.File, data []byte) error {
	_, err := tmp.Write(data)
	if err = errors.Join(err, tmp.Sync(), tmp.Close()); err == nil {
		err = os.Rename(tmp.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(tmp.Name()))
	}
	return nil
}

// SyncDir makes the names in a directory durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
