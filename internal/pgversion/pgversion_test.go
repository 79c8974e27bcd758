package pgversion

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestWALFormats(t *testing.T) {
	for major := Oldest - 1; major <= Newest+1; major++ {
		w, known := WALOf(major)
		if supported := Oldest <= major && major <= Newest; known != supported {
			t.Errorf("PostgreSQL %d: the format is known: %t", major, known)
		}
		if known && ClosestWAL(w.Magic) != w {
			t.Errorf("PostgreSQL %d: its magic number leads to %+v", major, ClosestWAL(w.Magic))
		}
	}
	if early, late := ClosestWAL(0).Major, ClosestWAL(0xFFFF).Major; early != Oldest || late != Newest {
		t.Errorf("unknown magic numbers lead to the versions %d and %d", early, late)
	}
}

func TestRefusedSince(t *testing.T) {
	for setting, want := range map[string]int{
		"work_mem=off": 0, "io_workers=3": 19, "escape_string_warning=on": 19, "force_parallel_mode=": 16,
		"standard_conforming_strings=on": 0, "standard_conforming_strings=TRUE": 0, "standard_conforming_strings=": 0,
		"standard_conforming_strings=OFF": 19, "standard_conforming_strings=f": 19, "standard_conforming_strings=0": 19,
		"client_encoding=UTF8": 0, "client_encoding=MULE_INTERNAL": 19,
	} {
		name, value, _ := strings.Cut(setting, "=")
		if got := RefusedSince(name, value); got != want {
			t.Errorf("%s: got %d, want %d", setting, got, want)
		}
	}
}

func TestRefusesInPipeline(t *testing.T) {
	for version, want := range map[string]bool{
		"13.9": false, "13.10": true, "14.6": false, "14.7 (Debian 14.7-1)": true, "15.1": false, "15.2": true,
		"16beta1": true, "18.0": true, "": false,
	} {
		if got := RefusesInPipeline(version); got != want {
			t.Errorf("%q: got %t, want %t", version, got, want)
		}
	}
}

// TestOtherFilesAgree checks the files that cannot import this package.
func TestOtherFilesAgree(t *testing.T) {
	supported := fmt.Sprintf("PostgreSQL %d to %d", Oldest, Newest)
	wanted := map[string][]string{
		"README.md": {supported}, "docs/installation.md": {supported}, "docs/cache.md": {supported},
		".github/workflows/ci.yml": {fmt.Sprintf("postgres: [%d, ", Oldest), fmt.Sprintf(", %d]", Newest), fmt.Sprintf("NEWEST: %d", Newest)},
	}
	for major := Oldest; major <= Newest+1; major++ {
		wanted["packaging/nfpm.yaml"] = append(wanted["packaging/nfpm.yaml"],
			fmt.Sprintf("/usr/share/postgresql/%d/extension", major), fmt.Sprintf("/usr/pgsql-%d/share/extension", major))
	}
	for file, phrases := range wanted {
		text, err := os.ReadFile("../../" + file)
		if err != nil {
			t.Fatal(err)
		}
		for _, phrase := range phrases {
			if !strings.Contains(string(text), phrase) {
				t.Errorf("%s lacks %q", file, phrase)
			}
		}
	}
}
