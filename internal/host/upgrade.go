package host

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"strconv"

	"github.com/jackc/pgx/v5"
)

// savedOptionsFile is a copy of postmaster.opts from before a major upgrade. pg_upgrade starts the old
// server with options of its own, which must not be repeated.
const savedOptionsFile = "postmaster.opts.pgherd"

// SaveStartOptions keeps the options of the server's last start for RestoreStartOptions.
func (i *Instance) SaveStartOptions() error {
	line, err := i.host.ReadFile(i.file("postmaster.opts"))
	if err == nil {
		err = i.host.WriteFile(i.file(savedOptionsFile), line, ServerFileMode)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return i.wrapError("could not save postmaster.opts", err)
	}
	return nil
}

// RestoreStartOptions makes the next start use the saved options, if the data directory has any.
func (i *Instance) RestoreStartOptions() error {
	saved, err := i.host.Exists(i.file(savedOptionsFile))
	if saved {
		err = i.host.Rename(i.file(savedOptionsFile), i.file("postmaster.opts"))
	}
	if err != nil {
		return i.wrapError("could not restore postmaster.opts", err)
	}
	return nil
}

// StartBlocked reports whether Stop has changed the data directory's permissions, to keep a supervisor from
// starting the server.
func (i *Instance) StartBlocked() bool { return i.startBlocked }

// SystemIdentifier reads the first field of the control file. Unlike Control, it does not need the programs
// of the data directory's major version.
func (i *Instance) SystemIdentifier() (string, error) {
	data, err := i.host.ReadFile(i.file("global/pg_control"))
	if err == nil && len(data) < 8 {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return "", i.wrapError("could not read the control file", err)
	}
	return strconv.FormatUint(binary.NativeEndian.Uint64(data), 10), nil
}

// ServerOf returns the instance in which conn's backend runs, which may have another data directory than i.
// It must be on the same host, and have the given system identifier.
func (i *Instance) ServerOf(ctx context.Context, conn *pgx.Conn, systemID string) (*Instance, error) {
	dir, err := i.backendDir(ctx, conn)
	if err != nil {
		return nil, err
	}
	errElsewhere := i.wrapError("could not find the server's data directory", errors.New("the server does not run on this host"))
	if dir == "" {
		return nil, errElsewhere
	}
	node := i.node
	node.DataDirectory = dir
	other := Open(i.host, node, "")
	if found, err := other.SystemIdentifier(); err != nil || found != systemID {
		return nil, errElsewhere
	}
	other.bin, err = FindBinaries(ctx, i.host, dir)
	return other, err
}

// Flush writes the data directory, its WAL and its tablespaces to their disks. PostgreSQL flushes only what it has
// written itself, and so neither the result of pg_upgrade --no-sync nor the files that an administrator has copied.
func (i *Instance) Flush(ctx context.Context) error {
	const script = `for dir in . pg_wal pg_tblspc/*; do [ ! -d "$dir" ] || sync -f "$dir" || exit; done`
	if _, err := i.host.Run(ctx, Command{Path: "sh", Args: []string{"-c", script}, Dir: i.node.DataDirectory}); err != nil {
		return i.wrapError("could not flush the data directory", err)
	}
	return nil
}
