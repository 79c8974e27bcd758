package pool

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// DateStyle is the only parameter of PostgreSQL whose new value can keep a part of the old one. It has an output
// format and an order of day and month, and a value may name just one of them.
const DateStyle = "datestyle"

// dateStyleParts returns the format and the order that a value of DateStyle gives. A missing part is "".
func dateStyleParts(value string) (format, order string) {
	for word := range strings.SplitSeq(strings.ToLower(value), ",") {
		word = strings.Trim(word, " \t\r\n\"")
		switch {
		case word == "iso", word == "sql", word == "german", strings.HasPrefix(word, "postgres"):
			format = word
		case word != "" && word != "default":
			order = word
		}
	}
	if format == "german" && order == "" {
		order = "dmy"
	}
	return format, order
}

// IsPartial reports whether the setting keeps a part of the parameter's previous value.
func (s Setting) IsPartial() bool {
	if s.Name != DateStyle {
		return false
	}
	format, order := dateStyleParts(s.Value)
	return format == "" || order == ""
}

// After returns the setting that has the same effect as s has after the given previous value.
func (s Setting) After(previous string) Setting {
	if !s.IsPartial() {
		return s
	}
	format, order := dateStyleParts(s.Value)
	oldFormat, oldOrder := dateStyleParts(previous)
	words := []string{strings.TrimSpace(s.Value)}
	if format == "" {
		words = append(words, oldFormat)
	}
	if order == "" {
		words = append(words, oldOrder)
	}
	s.Value = strings.Join(slices.DeleteFunc(words, func(word string) bool { return word == "" }), ", ")
	return s
}

// configuredDateStyle holds the last result of Pools.ConfiguredDateStyle.
type configuredDateStyle struct {
	mu     sync.Mutex // mu guards the fields below, and lets concurrent logins share one connection.
	value  string
	readAt time.Time
}

// ConfiguredDateStyle returns the DateStyle of a node's configuration files. PostgreSQL completes a value in a
// startup packet with that one, even if the role or the database has another. Only a new connection shows it then.
// The result is "" if pgherd's own configuration gives the database a value. ConfiguredDateStyle blocks.
func (p *Pools) ConfiguredDateStyle(k Key) (string, error) {
	if slices.Contains(p.config().limitsOf(k).Login.Params, DateStyle) {
		return "", nil
	}
	known := &p.dateStyle
	known.mu.Lock()
	defer known.mu.Unlock()
	if time.Since(known.readAt) < time.Second {
		return known.value, nil
	}
	switch d, err := p.DialDirect(k, DateStyle, "default"); {
	case err == nil:
		known.value = d.Params["DateStyle"]
		d.LogOut()
	case known.value == "":
		return "", err
	}
	known.readAt = time.Now()
	return known.value, nil
}
