package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/text"
)

// Error is one error in a file. Load and LoadUsers join all errors that they find: errors.As returns
// the first, and Unwrap() []error returns all of them.
type Error struct {
	File string // File is the path as the caller passed it.
	Line int    // Line counts from 1.
	Key  string // Key is a full key, such as pool.size or nodes[1].port, or "" if the error concerns no key.
	Msg  string // Msg is the complete message, including the key.
}

// Error returns the error in the form file:line: message.
func (e *Error) Error() string {
	return fmt.Sprintf("%s:%d: %s", e.File, e.Line, e.Msg)
}

// report collects the errors and warnings of one file, and records the line of each key.
type report struct {
	file  string
	lines map[string]int // lines maps each key that is present in the file to its line.
	errs  []*Error

	warnings []*Error // warnings are about values that are valid but probably unintended.
}

// failf records an error in the value of key, at the line of that key.
func (r *report) failf(key, format string, args ...any) {
	r.failAt(r.lineOfKey(key), key, format, args...)
}

func (r *report) failAt(line int, key, format string, args ...any) {
	msg := fmt.Sprintf(format, args...)
	if key != "" {
		msg = key + ": " + msg
	}
	r.add(line, key, msg)
}

func (r *report) add(line int, key, msg string) {
	r.errs = append(r.errs, &Error{File: r.file, Line: line, Key: key, Msg: text.RedactURIs(msg)})
}

func (r *report) hasKey(key string) bool {
	_, ok := r.lines[key]
	return ok
}

// hasError reports whether an error has already been recorded for key or for a section that contains
// it.
func (r *report) hasError(key string) bool {
	isForKey := func(e *Error) bool { return e.Key == key }
	for !slices.ContainsFunc(r.errs, isForKey) {
		if key == "" {
			return false
		}
		key = parentKey(key)
	}
	return true
}

// lineOfKey returns the line on which key is set. For a missing key, it returns the line of the nearest
// enclosing section.
func (r *report) lineOfKey(key string) int {
	for ; key != ""; key = parentKey(key) {
		if line, ok := r.lines[key]; ok {
			return line
		}
	}
	return 1
}

// parentKey removes the last .name or [index] from key.
func parentKey(key string) string {
	return key[:max(strings.LastIndexAny(key, ".["), 0)]
}

// err returns the errors joined in line order, or nil if there are none.
func (r *report) err() error {
	slices.SortStableFunc(r.errs, func(a, b *Error) int { return cmp.Compare(a.Line, b.Line) })
	errs := make([]error, len(r.errs))
	for i, e := range r.errs {
		errs[i] = e
	}
	return errors.Join(errs...)
}
