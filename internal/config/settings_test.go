package config

import (
	"slices"
	"testing"
)

// TestListInSettings checks that a list is reported as one value.
func TestListInSettings(t *testing.T) {
	c := Config{}
	c.Console.AdminUsers = []string{"ann", "joe"}
	if all := c.Settings(); !slices.ContainsFunc(all, func(s Setting) bool {
		return s.Key == "console.admin_users" && s.Value == "[ann joe]" && s.Default == "[]" && s.Declared.IsList()
	}) {
		t.Errorf("%v", all)
	}
}
