package statedir

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host/durable"
)

const (
	// eventsFile has one cluster.Event on each line, in JSON, oldest first.
	eventsFile = "pgherd.events"
	// maxEventsFile is the maximum size of the file. The oldest events are omitted to stay below it.
	maxEventsFile = 1 << 20
	// maxEventText is the length in bytes at which the text of a saved event is cut off.
	maxEventText = 4 << 10
	// eventsSavePause is the minimum time between two saves, so that a burst of events costs few writes.
	eventsSavePause = time.Second
)

// KeepEvents adds the events that an earlier run saved in dir to events, and then saves events whenever
// they change. stop saves them a last time and waits for that. If dir is "", nothing is loaded or saved.
//
// Events are not needed for correctness, so errors are only passed to warn. A repeated failure to save
// is reported once.
func KeepEvents(dir string, events *cluster.Events, warn func(error)) (stop func()) {
	if dir == "" {
		return func() {}
	}
	path := filepath.Join(dir, eventsFile)
	saved, err := loadEvents(path)
	if err != nil {
		warn(err)
	}
	events.Merge(saved)
	stopping, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		saveOnChange(path, events, warn, stopping)
	}()
	return func() {
		close(stopping)
		<-stopped
	}
}

// saveOnChange saves the events after each change until stopping is closed, and retries after a failure.
func saveOnChange(path string, events *cluster.Events, warn func(error), stopping <-chan struct{}) {
	failing := false
	save := func() {
		err := durable.WriteFile(path, encodeEvents(events.List()))
		if err != nil {
			if !failing {
				warn(err)
			}
		}
		failing = err != nil
	}
	for {
		if !failing {
			select {
			case <-events.Changed():
			case <-stopping:
				if len(events.Changed()) > 0 {
					save()
				}
				return
			}
		}
		save()
		select {
		case <-time.After(eventsSavePause):
		case <-stopping:
			if failing {
				return
			}
		}
	}
}

// encodeEvents returns the contents of the file, with as many of the newest events as fit.
func encodeEvents(events []cluster.Event) []byte {
	var data []byte
	for _, e := range events {
		if len(e.Text) > maxEventText {
			e.Text = strings.ToValidUTF8(e.Text[:maxEventText], "") + "..."
		}
		if line, err := json.Marshal(e); err == nil { // Only a time after the year 9999 cannot be encoded.
			data = append(append(data, line...), '\n')
		}
	}
	for len(data) > maxEventsFile {
		_, data, _ = bytes.Cut(data, []byte{'\n'})
	}
	return data
}

func loadEvents(path string) ([]cluster.Event, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxEventsFile))
	events, damaged := decodeEvents(data)
	if err == nil && damaged {
		err = errors.New(path + " has damaged lines, which were skipped")
	}
	return events, err
}

// decodeEvents returns the events in data, and whether it skipped lines that are not events.
func decodeEvents(data []byte) (events []cluster.Event, damaged bool) {
	for line := range bytes.Lines(data) {
		var e cluster.Event
		if json.Unmarshal(line, &e) != nil || e.Sequence == 0 {
			damaged = true
			continue
		}
		events = append(events, e)
	}
	return events, damaged
}
