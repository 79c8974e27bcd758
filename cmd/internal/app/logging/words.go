package logging

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"

	"github.com/hashicorp/go-hclog"
)

// wordLogger writes JSON. That has a number where the text log has a word, a duration or a WAL position, so each such
// field gets a second one with the suffix _text.
type wordLogger struct{ hclog.Logger }

func withWords(fields []any) []any {
	all := slices.Clip(fields)
	for i := 0; i+1 < len(fields); i += 2 {
		named, hasText := fields[i+1].(fmt.Stringer)
		if v := reflect.ValueOf(named); !hasText || (!v.CanInt() && !v.CanUint()) {
			continue
		}
		if _, err := strconv.Atoi(named.String()); err != nil {
			all = append(all, fmt.Sprint(fields[i], "_text"), named.String())
		}
	}
	return all
}

func (l wordLogger) Log(level hclog.Level, message string, fields ...any) {
	if level >= l.GetLevel() {
		l.Logger.Log(level, message, withWords(fields)...)
	}
}

func (l wordLogger) Trace(message string, fields ...any) { l.Log(hclog.Trace, message, fields...) }
func (l wordLogger) Debug(message string, fields ...any) { l.Log(hclog.Debug, message, fields...) }
func (l wordLogger) Info(message string, fields ...any)  { l.Log(hclog.Info, message, fields...) }
func (l wordLogger) Warn(message string, fields ...any)  { l.Log(hclog.Warn, message, fields...) }
func (l wordLogger) Error(message string, fields ...any) { l.Log(hclog.Error, message, fields...) }

func (l wordLogger) With(fields ...any) hclog.Logger {
	return wordLogger{l.Logger.With(withWords(fields)...)}
}
func (l wordLogger) Named(name string) hclog.Logger { return wordLogger{l.Logger.Named(name)} }
func (l wordLogger) ResetNamed(name string) hclog.Logger {
	return wordLogger{l.Logger.ResetNamed(name)}
}
