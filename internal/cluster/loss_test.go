package cluster

import (
	"encoding/json"
	"os"
	"testing"
	"time"
)

func TestWALTimes(t *testing.T) {
	var r Record
	data, err := os.ReadFile("testdata/wal_times.json")
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	if err != nil {
		t.Fatal(err)
	}
	start, times := time.Date(2027, 1, 2, 10, 0, 0, 0, time.UTC), r.WALTimes
	for i := range 1000 {
		times = times.With(start.Add(time.Duration(i)*time.Second), LSN(2000+i))
	}
	if len(times) > maxUnthinnedMarks {
		t.Errorf("%d marks are kept", len(times))
	}
	for lsn, want := range map[LSN]time.Time{1535: {}, 1536: start, 2998: start.Add(998 * time.Second)} {
		if got := times.LastWithin(lsn); !got.Equal(want) {
			t.Errorf("%s: got %v, want %v", lsn, got, want)
		}
	}
}
