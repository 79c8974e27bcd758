package layers

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const root = "../.."

// Ensure that each link in a page, and each page that a source names, leads to a file and to
// a heading in it.
func TestLinks(t *testing.T) { checkLinks(t, root) }

// TestInstalledLinks checks the same for the manual in the packages.
func TestInstalledLinks(t *testing.T) {
	dir := t.TempDir()
	if out, err := exec.Command(root+"/scripts/install.sh", os.DevNull, dir, "/usr").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	checkLinks(t, dir+"/usr/share/doc/pgherd")
}

func checkLinks(t *testing.T, root string) {
	link := regexp.MustCompile(`\]\(([^):\s]*)\)`)
	named := regexp.MustCompile(`\b(docs/[\w-]+\.md(?:#[\w-]+)?)`)
	found := 0
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			hidden := entry != nil && entry.Name() != ".." && strings.HasPrefix(entry.Name(), ".")
			if hidden || path == filepath.Join(root, "bin") { // make stacks installs the pages of other projects in bin.
				return filepath.SkipDir
			}
			return err
		}
		from, links := root, named
		switch filepath.Ext(path) {
		case ".md":
			from, links = filepath.Dir(path), link
		case ".go", ".yaml", ".service", ".sql", ".sh":
		default:
			return nil
		}
		text, err := os.ReadFile(path)
		for _, m := range links.FindAllSubmatch(text, -1) {
			found++
			if to := string(m[1]); !leads(path, from, to) {
				t.Errorf("%s: %s leads nowhere", path, to)
			}
		}
		return err
	})
	if err != nil || found < 100 {
		t.Errorf("%d links: %v", found, err)
	}
}

// leads reports whether a link from a page, seen from a directory, has a file and a heading.
func leads(page, dir, link string) bool {
	file, anchor, _ := strings.Cut(link, "#")
	if file != "" {
		page = filepath.Join(dir, file)
	}
	text, err := os.ReadFile(page)
	if err != nil || anchor == "" {
		return err == nil
	}
	for line := range strings.Lines(string(text)) {
		if hashes, heading, ok := strings.Cut(line, " "); ok && hashes != "" && strings.Trim(hashes, "#") == "" && anchorOf(heading) == anchor {
			return true
		}
	}
	return false
}

// anchorOf is what GitHub makes of a heading.
func anchorOf(heading string) string {
	heading = regexp.MustCompile(`[^\w\s-]`).ReplaceAllString(strings.ToLower(strings.TrimSpace(heading)), "")
	return strings.ReplaceAll(heading, " ", "-")
}
