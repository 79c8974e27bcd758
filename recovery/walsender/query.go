package walsender

import (
	"errors"
	"io/fs"
	"regexp"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// executeQuery returns the result of a command that does not stream.
func (c *client) executeQuery(cmd command) ([]byte, error) {
	s := c.sender
	wal, x, err := s.requireWAL()
	if err != nil {
		return nil, err
	}
	switch cmd.name {
	case "IDENTIFY_SYSTEM":
		return appendRow(nil, []column{{"systemid", textType}, {"timeline", int8Type}, {"xlogpos", textType}, {"dbname", textType}},
			x.SystemID, formatNumber(wal.Timeline), wal.End.String(), null), nil
	case "SHOW":
		values := map[string]string{"wal_segment_size": formatSize(x.SegmentSize), "data_directory_mode": "0700"}
		value, known := values[cmd.parameter]
		if !known {
			return nil, wire.Errorf(sqlstate.UndefinedObject, "unrecognized configuration parameter %q", cmd.parameter)
		}
		return appendRow(nil, []column{{cmd.parameter, textType}}, value), nil
	case "TIMELINE_HISTORY":
		name, content, err := s.dir.HistoryFile(cmd.timeline)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, wire.Errorf(sqlstate.UndefinedFile, "could not open file %q: No such file or directory", name)
		}
		return appendRow(nil, []column{{"filename", textType}, {"content", textType}}, name, content), err
	}
	return c.executeSlotCommand(cmd, wal, x.SegmentSize)
}

var slotName = regexp.MustCompile(`^[a-z0-9_]{1,63}$`)

func (c *client) executeSlotCommand(cmd command, wal AvailableWAL, segment uint64) ([]byte, error) {
	store := c.sender.slots
	switch cmd.name {
	case "DROP_REPLICATION_SLOT":
		return nil, store.drop(cmd.slot, c.pid)
	case "READ_REPLICATION_SLOT":
		columns := []column{{"slot_type", textType}, {"restart_lsn", textType}, {"restart_tli", int8Type}}
		existing, exists := store.read(cmd.slot)
		switch {
		case !exists:
			return appendRow(nil, columns, null, null, null), nil
		case existing.Restart == 0 || existing.Lost:
			return appendRow(nil, columns, "physical", null, null), nil
		}
		return appendRow(nil, columns, "physical", existing.Restart.String(), formatNumber(existing.Timeline)), nil
	}
	if !slotName.MatchString(cmd.slot) {
		return nil, wire.Errorf(sqlstate.InvalidName, "replication slot name %q contains invalid character", cmd.slot).
			WithHint("Replication slot names may only contain lower case letters, numbers, and the underscore character.")
	}
	newSlot := slot{temporary: cmd.temporary}
	if cmd.temporary {
		newSlot.ownerPID = c.pid
	}
	if cmd.reserveWAL {
		newSlot.Restart, newSlot.Timeline = wal.End-wal.End%cluster.LSN(segment), wal.Timeline
	}
	if err := store.create(cmd.slot, newSlot); err != nil {
		return nil, err
	}
	return appendRow(nil, []column{{"slot_name", textType}, {"consistent_point", textType}, {"snapshot_name", textType}, {"output_plugin", textType}},
		cmd.slot, "0/0", null, null), nil
}
