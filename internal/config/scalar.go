package config

import (
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/config/sections"
	"github.com/pgherd/pgherd/internal/durations"
)

// setScalar parses text as a value of v's type and stores it in v. It reports whether text was valid.
// Any text is valid for a string or a Secret.
func setScalar(v reflect.Value, text string) bool {
	switch p := v.Addr().Interface().(type) {
	case *Secret:
		*p = NewSecret(text)
		return true
	case *time.Duration:
		return parseInto(p, text, parseDuration)
	case *Threshold:
		return parseInto(p, text, parseThreshold)
	case *Size:
		return parseInto(p, text, sections.ParseSize)
	case *string:
		*p = text
		return true
	case *int:
		return parseInto(p, text, strconv.Atoi)
	case *float64:
		return parseInto(p, text, parseFloat)
	case *bool:
		return setBool(p, text)
	case *FileMode:
		return parseInto(p, text, parseFileMode)
	case enum:
		return setEnum(v, p.Choices(), text)
	}
	panic("config: no parser for " + v.Type().String())
}

func parseInto[T any](p *T, text string, parse func(string) (T, error)) bool {
	value, err := parse(text)
	if err == nil {
		*p = value
	}
	return err == nil
}

// parseDuration parses a duration in the configuration file, where only 0 may omit the unit.
func parseDuration(text string) (time.Duration, error) { return durations.Parse(text, 0) }

func parseFloat(text string) (float64, error) { return strconv.ParseFloat(text, 64) }

// setBool parses a Boolean. It accepts true, on, yes, false, off and no, ignoring case.
func setBool(p *bool, text string) bool {
	word := strings.ToLower(text)
	*p = slices.Contains([]string{"true", "on", "yes"}, word)
	return *p || slices.Contains([]string{"false", "off", "no"}, word)
}

func setEnum(v reflect.Value, choices []string, text string) bool {
	i := slices.IndexFunc(choices, func(word string) bool { return strings.EqualFold(word, text) })
	if i >= 0 {
		v.SetInt(int64(i))
	}
	return i >= 0
}

// expectedFormat describes the valid values of v's type, for an error message.
func expectedFormat(v reflect.Value) string {
	switch p := v.Addr().Interface().(type) {
	case *time.Duration:
		return "a duration with a unit, such as 500ms, 30s or 5m"
	case *Threshold:
		return "a duration with a unit (such as 250ms), 0 for all, or -1 for none"
	case *Size:
		return "a size with a unit, such as 512kB or 16MB"
	case *int:
		return "a whole number"
	case *float64:
		return "a number"
	case *bool:
		return "true or false"
	case *FileMode:
		return "octal permissions, such as 0770"
	case enum:
		return oneOf(p.Choices())
	default:
		return "a single value"
	}
}

func oneOf(words []string) string {
	last := len(words) - 1
	return strings.Join(words[:last], ", ") + " or " + words[last]
}
