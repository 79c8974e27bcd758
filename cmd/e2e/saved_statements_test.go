package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// saveStatements adds what a real program has sent to the directory $PGHERD_CORPUS, if that is set. make stacks and
// make products then check that package sqlparse reads those statements as PostgreSQL's parser does.
func saveStatements(t *testing.T, statements []string) {
	dir := os.Getenv("PGHERD_CORPUS")
	if dir == "" {
		return
	}
	var script strings.Builder
	for _, sql := range statements {
		script.WriteString(strings.TrimRight(sql, "; \t\n") + "\n;\n")
	}
	name := filepath.Join(dir, strings.ReplaceAll(t.Name(), "/", "-")+".sql")
	if err := os.WriteFile(name, []byte(script.String()), 0o644); err != nil {
		t.Error(err)
	}
}
