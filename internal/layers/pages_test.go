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

// wordLimits holds the most words that each page may have, as wc -w counts them. Raise a limit only
// for something new that users must decide or do.
var wordLimits = map[string]int{
	"ARCHITECTURE.md":             5320,
	"BENCHMARKS.md":               2690,
	"CONTRIBUTING.md":             2770,
	"EXTENDING.md":                1680,
	"README.md":                   1120,
	"SECURITY.md":                 400,
	"docs/README.md":              270,
	"docs/applications.md":        960,
	"docs/backups.md":             1070,
	"docs/cache.md":               800,
	"docs/clusters.md":            470,
	"docs/command-line.md":        380,
	"docs/commands.md":            1780,
	"docs/configuration.md":       6140,
	"docs/differences.md":         1470,
	"docs/failover-guarantees.md": 2420,
	"docs/failover.md":            1810,
	"docs/fleet.md":               1760,
	"docs/getting-started.md":     1950,
	"docs/glossary.md":            690,
	"docs/guards.md":              650,
	"docs/installation.md":        1590,
	"docs/kubernetes.md":          1330,
	"docs/major-upgrades.md":      880,
	"docs/managed-services.md":    600,
	"docs/metrics.md":             1460,
	"docs/migrating.md":           2180,
	"docs/monitor-role.md":        690,
	"docs/monitoring.md":          1300,
	"docs/operations.md":          1860,
	"docs/patroni.md":             400,
	"docs/prepared-statements.md": 650,
	"docs/production.md":          860,
	"docs/promises.md":            1200,
	"docs/recovery.md":            1360,
	"docs/routing.md":             3040,
	"docs/security.md":            1500,
	"docs/sessions.md":            1260,
	"docs/sizing.md":              930,
	"docs/tls.md":                 700,
	"docs/troubleshooting.md":     1490,
	"docs/upgrading.md":           1200,
	"docs/views.md":               8950,
	"docs/wal-store.md":           860,
}

// TestPageLengths checks that every page has a word limit and stays within it.
func TestPageLengths(t *testing.T) {
	source := os.DirFS(root)
	for page, limit := range wordLimits {
		text, err := fs.ReadFile(source, page)
		if err != nil {
			t.Error(err)
		} else if words := len(strings.Fields(string(text))); words > limit {
			t.Errorf("%s has %d words, but its limit is %d; see Writing in CONTRIBUTING.md", page, words, limit)
		}
	}
	pages, err := fs.Glob(source, "docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		if wordLimits[page] == 0 {
			t.Errorf("%s is missing from wordLimits", page)
		}
	}
}
