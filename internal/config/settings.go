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
	Key        string // Key is a full key, such as pool.size, nodes.0.host or databases.app.pool_mode.
	Value      string // Value shows a secret as ***.
	Default    string
	Changeable bool // Changeable is true if a reload can change the value, and false if it needs a restart.

	Items, DefaultItems []string // Items and DefaultItems are the elements of a list, and nil for other values.
}

// Redacted returns Value, or *** for a shell command, because tokens and passwords are written into those.
func (s Setting) Redacted() string {
	if s.Value != "" && isShellCommand(s.Key[strings.LastIndexByte(s.Key, '.')+1:]) {
		return masked
	}
	return s.Value
}

// isShellCommand reports whether the last part of a key names a shell command.
func isShellCommand(name string) bool {
	return slices.Contains([]string{"password_command", "copy_command", "fence_command", "failover_command", "failback_command", "follow_primary_command", "on_leader", "on_follower"}, name)
}

// Settings returns every key, in the order in which Config declares them.
func (c *Config) Settings() []Setting {
	known := defaultValues()
	all := flatten(reflect.ValueOf(c).Elem(), "")
	for i, s := range all {
		key := s.Key
		if parts := strings.SplitN(key, ".", 3); parts[0] == "clusters" {
			key = parts[2] // A cluster's keys behave like those at the top level.
		}
		all[i].Default, all[i].DefaultItems = known[key].Value, known[key].Items
		all[i].Changeable = len(NeedRestart([]string{sectionKey(key)}, c, c)) == 0
	}
	return all
}

// defaultValues returns the default of every key.
var defaultValues = sync.OnceValue(func() map[string]Setting {
	var defaults Config
	defaults.setDefaults()
	values := map[string]Setting{}
	for _, s := range flatten(reflect.ValueOf(&defaults).Elem(), "") {
		values[s.Key] = s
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

func flatten(v reflect.Value, prefix string) []Setting {
	var all []Setting
	for _, f := range fieldsOf(v) {
		all = append(all, flattenValue(f.value, joinKey(prefix, f.name))...)
	}
	return all
}

func flattenValue(v reflect.Value, key string) []Setting {
	switch {
	case isSection(v.Type()):
		return flatten(v, key)
	case v.Kind() == reflect.Pointer && v.IsNil():
		return nil
	case v.Kind() == reflect.Pointer:
		return flattenValue(v.Elem(), key)
	case v.Kind() == reflect.Slice && isSection(v.Type().Elem()):
		var all []Setting
		for i := range v.Len() {
			all = append(all, flatten(v.Index(i), key+"."+strconv.Itoa(i))...)
		}
		return all
	case v.Kind() == reflect.Map:
		return flattenMap(v, key)
	case v.Kind() == reflect.Slice:
		return []Setting{{Key: key, Value: fmt.Sprint(v.Interface()), Items: itemsOf(v)}}
	}
	return []Setting{{Key: key, Value: fmt.Sprint(v.Interface())}}
}

func itemsOf(list reflect.Value) []string {
	items := make([]string, list.Len())
	for i := range items {
		items[i] = fmt.Sprint(list.Index(i).Interface())
	}
	return items
}

func flattenMap(v reflect.Value, key string) []Setting {
	names := v.MapKeys()
	slices.SortFunc(names, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
	var all []Setting
	for _, name := range names {
		all = append(all, flattenValue(v.MapIndex(name), joinKey(key, name.String()))...)
	}
	return all
}
