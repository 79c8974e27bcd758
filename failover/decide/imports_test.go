package decide

import (
	"go/build"
	"slices"
	"strings"
	"testing"
)

// TestImportsNoIO checks that the package imports only packages that compute. Before adding one to the
// list, check that neither it nor its imports open a file or a connection.
func TestImportsNoIO(t *testing.T) {
	t.Parallel()
	allowed := []string{"cmp", "context", "errors", "fmt", "maps", "net/netip", "slices", "strconv", "strings", "time",
		"internal/cluster", "internal/config/sections", "internal/report", "internal/sqlstate", "internal/node/privilege", "sql"}
	p, err := build.ImportDir(".", 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range p.Imports {
		if !slices.Contains(allowed, strings.TrimPrefix(path, "github.com/pgherd/pgherd/")) {
			t.Errorf("decide imports %s", path)
		}
	}
}
