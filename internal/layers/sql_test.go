package layers

import (
	"go/ast"
	"go/parser"
	"go/token"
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
	files := 0
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		name := strings.TrimPrefix(path, "../../")
		if err != nil || !strings.HasSuffix(name, ".go") || exempt.MatchString(name) {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			return err
		}
		files++
		for node := range ast.Preorder(file) {
			if literal, ok := node.(*ast.BasicLit); ok && query.MatchString(literal.Value) {
				t.Errorf("%s has a query that belongs in package sql: %s", name, literal.Value)
			}
		}
		return nil
	})
	if err != nil || files < 100 {
		t.Errorf("read %d files: %v", files, err)
	}
}
