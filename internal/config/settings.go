package config

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Setting is one configuration key with its current value.
type Setting struct {
	Key      string // Key is a full key, such as pool.size, nodes.0.host or databases.app.pool_mode.
	Value    string // Value shows a Secret as ***.
	Default  string
	Declared Declaration
}

// Redacted returns the value as users other than administrators may see it.
func (s Setting) Redacted() string {
	if s.Declared.Private && s.Value != "" && s.Value != "[]" {
		return masked
	}
	return s.Value
}

// Settings returns every key, in the order in which Config declares them.
func (c *Config) Settings() []Setting {
	all := flatten(reflect.ValueOf(c).Elem(), "", "")
	for i, s := range all {
		key := s.Key
		if parts := strings.SplitN(key, ".", 3); parts[0] == "clusters" {
			key = parts[2] // A cluster's keys behave like those at the top level.
		}
		all[i].Default = defaultValues()[key]
	}
	return all
}

// defaultValues returns the default of every key.
var defaultValues = sync.OnceValue(func() map[string]string {
	values := map[string]string{}
	for _, s := range flatten(reflect.ValueOf(Defaults()).Elem(), "", "") {
		values[s.Key] = s.Value
	}
	return values
})

// sectionKey converts key to the form that Diff uses, in which a list or map of sections is one key.
func sectionKey(key string) string {
	for _, list := range []string{"nodes", "clusters", "databases", "users"} {
		if len(key) > len(list) && key[:len(list)+1] == list+"." {
			return list
		}
	}
	return key
}

// flatten returns the settings at or below key, whose value is v. pattern is that key in the form of Declaration.Key.
func flatten(v reflect.Value, key, pattern string) (all []Setting) {
	switch {
	case isSection(v.Type()):
		for _, f := range fieldsOf(v) {
			all = append(all, flatten(f.value, joinKey(key, f.name), joinKey(pattern, f.name))...)
		}
	case v.Kind() == reflect.Pointer && v.IsNil():
	case v.Kind() == reflect.Pointer:
		return flatten(v.Elem(), key, pattern)
	case v.Kind() == reflect.Slice && isSection(v.Type().Elem()):
		for i := range v.Len() {
			all = append(all, flatten(v.Index(i), key+"."+strconv.Itoa(i), pattern+"[]")...)
		}
	case v.Kind() == reflect.Map:
		names := v.MapKeys()
		slices.SortFunc(names, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
		for _, name := range names {
			all = append(all, flatten(v.MapIndex(name), joinKey(key, name.String()), pattern+".NAME")...)
		}
	default:
		return []Setting{{Key: key, Value: fmt.Sprint(v.Interface()), Declared: DeclarationOf(pattern)}}
	}
	return all
}
