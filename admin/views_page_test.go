package admin

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// TestViewsPage checks that docs/views.md has the current declarations of all views.
func TestViewsPage(t *testing.T) {
	const (
		path  = "../docs/views.md"
		begin = "<!-- A test of package admin writes the views. -->\n"
		end   = "<!-- The end of the views. -->\n"
	)
	page, err := os.ReadFile(path)
	head, _, begins := strings.Cut(string(page), begin)
	_, tail, ends := strings.Cut(string(page), end)
	if !begins || !ends {
		t.Fatal("docs/views.md lacks the marker lines around its views", err)
	}
	want := head + begin + viewsReference(views(Deps{})) + end + tail
	if *rewrite {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if want != string(page) {
		t.Error("docs/views.md is not up to date: go test ./admin -run TestViews -rewrite")
	}
}

func TestViewsDescribeEachColumnOnce(t *testing.T) {
	t.Parallel()
	for _, v := range views(Deps{}) {
		seen := map[string]bool{}
		for _, c := range v.table().Columns {
			if seen[c.Name] || !strings.HasSuffix(c.Help, ".") || strings.ContainsAny(c.Help, "`[|") {
				t.Errorf("%s.%s is repeated, or has a malformed description: %q", v.name, c.Name, c.Help)
			}
			seen[c.Name] = true
		}
	}
}

func (v view) origin() string {
	switch {
	case !strings.HasPrefix(v.name, "pool_"):
		return "PgBouncer 1.25"
	case v.privilege == privilegeNone:
		return "Pgpool-II 4.7"
	}
	return "pgherd"
}

func viewsReference(all []view) string {
	index, sections := "\n| View | Origin | Contents |\n|---|---|---|\n", ""
	for _, origin := range []string{"pgherd", "Pgpool-II 4.7", "PgBouncer 1.25"} {
		sections += "\n## Views of " + origin + "\n"
		for _, v := range all {
			if v.origin() == origin {
				help := strings.ToUpper(v.help[:1]) + v.help[1:] + "."
				index += fmt.Sprintf("| [`%s`](#%[1]s) | %s | %s |\n", v.name, origin, help)
				sections += fmt.Sprintf("\n### %s\n\n%s\n\n%s", v.name, help+withPrefix(" ", v.notes), v.columnTable(all))
			}
		}
	}
	return index + sections + "\n"
}

// columnTable lists the view's columns. It refers to another view instead of repeating all of that view's columns.
func (v view) columnTable(all []view) string {
	table := "| Column | Type | Description |\n|---|---|---|\n"
	for rest := v.columns; len(rest) > 0; {
		i := slices.IndexFunc(all, func(other view) bool {
			return len(other.columns) <= len(rest) && slices.Equal(other.columns, rest[:len(other.columns)])
		})
		if i >= 0 && all[i].name != v.name {
			table += fmt.Sprintf("| ... | | The columns of [`%s`](#%[1]s). |\n", all[i].name)
			rest = rest[len(all[i].columns):]
			continue
		}
		table += fmt.Sprintf("| `%s` | %s | %s |\n", rest[0].Name, rest[0].Type, rest[0].Help)
		rest = rest[1:]
	}
	return table
}
