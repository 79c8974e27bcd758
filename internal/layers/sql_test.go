package layers

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestQueriesAreInPackageSQL checks that queries for PostgreSQL are defined in package sql, whose test
// runs them against shadowed names.
func TestQueriesAreInPackageSQL(t *testing.T) {
	query := regexp.MustCompile(`^.\s*\(?(SELECT|WITH|COPY) .*[(=]`)
	// These packages query the console, the demo's cluster or a test cluster. config has the default of
	// auth.query.
	exempt := regexp.MustCompile(`^(sql|admin|internal/(testsupport|config)|cmd/internal/(ports/pcp|demo))/|_test\.go$`)
	for name, file := range sourceFiles(t, exempt) {
		for node := range ast.Preorder(file) {
			if literal, ok := node.(*ast.BasicLit); ok && query.MatchString(literal.Value) {
				t.Errorf("%s has a query that belongs in package sql: %s", name, literal.Value)
			}
		}
	}
}

// TestOnlyPackageNodeConnects checks that no other package opens a connection through pgx. Such a
// connection would lack the TLS files, the server name or the session settings of the others.
func TestOnlyPackageNodeConnects(t *testing.T) {
	connects := regexp.MustCompile(`^((pgx|pgconn)\.Connect\w*|pgxpool\.New\w*|certs\.ConnConfig)$`)
	for name, file := range sourceFiles(t, regexp.MustCompile(`^internal/(node/[^/]*$|testsupport/)|_test\.go$`)) {
		for node := range ast.Preorder(file) {
			if selector, ok := node.(*ast.SelectorExpr); ok && connects.MatchString(types.ExprString(selector)) {
				t.Errorf("%s must use node.Connect instead of %s", name, types.ExprString(selector))
			}
		}
	}
}

// sourceFiles parses the module's Go files, except for those whose path matches exempt.
func sourceFiles(t *testing.T, exempt *regexp.Regexp) map[string]*ast.File {
	t.Helper()
	files := map[string]*ast.File{}
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		name := strings.TrimPrefix(path, "../../")
		if err == nil && strings.HasSuffix(name, ".go") && !exempt.MatchString(name) {
			files[name], err = parser.ParseFile(token.NewFileSet(), path, nil, 0)
		}
		return err
	})
	if err != nil || len(files) < 100 {
		t.Fatalf("read %d files: %v", len(files), err)
	}
	return files
}
