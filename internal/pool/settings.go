package pool

import (
	"maps"
	"slices"
	"strings"
	"unique"

	"github.com/pgherd/pgherd/sql"
)

// Settings is an interned set of parameters (GUCs) and their values, so two sets can be compared with
// ==. The zero value is empty.
type Settings struct{ h unique.Handle[string] }

// Setting is one parameter. Value has the form that set_config accepts and current_setting returns.
type Setting struct {
	Name, Value string
	// Placeholder is set for a custom parameter that only exists, as after SET LOCAL or RESET. It reads as "", and gets its
	// default if an extension defines it.
	Placeholder bool
}

// IsCustom reports whether the parameter belongs to an application or an extension. A backend that has not loaded the
// extension accepts values that another rejects.
func (s Setting) IsCustom() bool { return strings.Contains(s.Name, ".") }

// placeholderValue stands for Setting.Placeholder in the interned form.
const placeholderValue = "\xff\x01placeholder"

func decodeSetting(name, value string) Setting {
	if value == placeholderValue {
		return Setting{Name: name, Placeholder: true}
	}
	return Setting{Name: name, Value: value}
}

// NewSettings creates Settings from a map of names to values.
func NewSettings(values map[string]string) Settings {
	list := make([]Setting, 0, len(values))
	for _, name := range slices.Sorted(maps.Keys(values)) {
		list = append(list, Setting{Name: name, Value: values[name]})
	}
	return intern(list)
}

func intern(list []Setting) Settings {
	if len(list) == 0 {
		return Settings{}
	}
	var b strings.Builder
	for _, s := range list {
		if s.Placeholder {
			s.Value = placeholderValue
		}
		b.WriteString(s.Name + "\x00" + s.Value + "\x00")
	}
	return Settings{unique.Make(b.String())}
}

// List returns the settings sorted by name.
func (s Settings) List() []Setting {
	if s == (Settings{}) {
		return nil
	}
	fields := strings.Split(s.h.Value(), "\x00")
	list := make([]Setting, 0, len(fields)/2)
	for i := 0; i+1 < len(fields); i += 2 {
		list = append(list, decodeSetting(fields[i], fields[i+1]))
	}
	return list
}

// Lookup returns a parameter's value and whether the parameter is set.
func (s Settings) Lookup(name string) (string, bool) {
	if s == (Settings{}) {
		return "", false
	}
	for rest := s.h.Value(); rest != ""; {
		var known, value string
		known, rest, _ = strings.Cut(rest, "\x00")
		value, rest, _ = strings.Cut(rest, "\x00")
		if known == name {
			return decodeSetting(name, value).Value, true
		}
	}
	return "", false
}

func find(list []Setting, name string) (int, bool) {
	return slices.BinarySearchFunc(list, name, func(e Setting, n string) int { return strings.Compare(e.Name, n) })
}

// With returns s with one parameter set.
func (s Settings) With(name, value string) Settings { return s.Put(Setting{Name: name, Value: value}) }

// Put is With for a Setting.
func (s Settings) Put(e Setting) Settings {
	list := s.List()
	at, found := find(list, e.Name)
	if found {
		list[at] = e
	} else {
		list = slices.Insert(list, at, e)
	}
	return intern(list)
}

// Without returns s with one parameter removed.
func (s Settings) Without(name string) Settings {
	list := s.List()
	at, found := find(list, name)
	if !found {
		return s
	}
	return intern(slices.Delete(list, at, at+1))
}

// Over merges s with base. Values in s take precedence.
func (s Settings) Over(base Settings) Settings {
	if s == base || base == (Settings{}) {
		return s
	}
	list := s.List()
	for _, e := range base.List() {
		if at, found := find(list, e.Name); !found {
			list = slices.Insert(list, at, e)
		}
	}
	return intern(list)
}

// Changes returns the settings of want that are missing from s or have a different value in s.
func (s Settings) Changes(want Settings) []Setting {
	if s == want {
		return nil
	}
	old := s.List()
	return slices.DeleteFunc(want.List(), func(e Setting) bool {
		at, found := find(old, e.Name)
		return found && old[at].Value == e.Value
	})
}

// SQL returns the statements that apply the setting.
func (s Setting) SQL() string {
	if s.Placeholder {
		return sql.Reset(s.Name)
	}
	return sql.Set(s.Name, s.Value)
}

// Size returns the number of bytes in the names and values of the settings.
func (s Settings) Size() int {
	if s == (Settings{}) {
		return 0
	}
	return len(s.h.Value())
}
