package livesql

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// jsonFunctions returns the JSON functions and operators. A parameter of the pseudo-type "encoded"
// receives its argument as JSON text.
func jsonFunctions() map[string]any {
	return map[string]any{
		"to_json row_to_json(encoded) json": sameText, "to_jsonb(encoded) jsonb": sameText,
		"JSON_build_array(encoded...) JSON":         jsonArray,
		"JSON_build_object(encoded...) JSON":        jsonObject,
		"JSON_array_length(JSON) int4":              func(list string) int { return len(jsonElements(list)) },
		"JSON_array_elements(JSON) setof JSON":      func(list string) []any { return jsonTexts(list, false) },
		"JSON_array_elements_text(JSON) setof text": func(list string) []any { return jsonTexts(list, true) },

		"->(JSON, text) JSON":   func(object, key string) any { return jsonText(jsonField(object, key), false) },
		"->(json, int4) json":   func(list string, n int) any { return jsonText(jsonElement(list, n), false) },
		"->(jsonb, int4) jsonb": func(list string, n int) any { return jsonText(jsonbElement(list, n), false) },
		"->>(JSON, text) text":  func(object, key string) any { return jsonText(jsonField(object, key), true) },
		"->>(json, int4) text":  func(list string, n int) any { return jsonText(jsonElement(list, n), true) },
		"->>(jsonb, int4) text": func(list string, n int) any { return jsonText(jsonbElement(list, n), true) },
	}
}

func sameText(text string) string { return text }

// orJSONNull converts SQL NULL to the null of JSON.
func orJSONNull(v any) any { return cmp.Or(v, "null") }

// jsonOf encodes a value as JSON.
func jsonOf(v any, c Column, fields []expr) string {
	if v == nil {
		return "null"
	}
	if sizeOf(v) > maxValue {
		panic(tooLong())
	}
	if items, ok := v.([]any); ok {
		return jsonList(items, fields)
	}
	text := textOf(v, c)
	if f, _ := v.(float64); math.IsNaN(f) || math.IsInf(f, 0) {
		return quoteJSON(text)
	}
	if (c.Type.isNumeric() && c.Type != OID) || c.Type.isJSON() || c.Type == Bool {
		return text
	}
	if c.Type.isTemporal() {
		text = strings.NewReplacer(" ", "T", "+00", "+00:00").Replace(text)
	}
	return quoteJSON(text)
}

// jsonList encodes an array as a JSON array or, if fields is not nil, a row as a JSON object.
func jsonList(items []any, fields []expr) string {
	parts := make([]string, len(items))
	for i, item := range items {
		if fields == nil {
			_, text := plain(item).(string)
			parts[i] = jsonOf(item, Column{Type: map[bool]Type{true: Text, false: Int8}[text]}, nil)
			continue
		}
		name := cmp.Or(fields[i].name, fmt.Sprintf("f%d", i+1))
		parts[i] = quoteJSON(name) + ":" + jsonOf(item, fields[i].column(), fields[i].fields)
	}
	if fields == nil {
		return "[" + strings.Join(parts, ",") + "]"
	}
	return "{" + strings.Join(parts, ",") + "}"
}

// quoteJSON encodes text as a JSON string.
func quoteJSON(text string) string {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(text); err != nil { // Encoding cannot fail for a string.
		return `""`
	}
	return rawSeparators.Replace(strings.TrimSuffix(b.String(), "\n"))
}

// rawSeparators undoes the escapes that only Go makes.
var rawSeparators = strings.NewReplacer(`\\`, `\\`, `\u2028`, "\u2028", `\u2029`, "\u2029")

func jsonArray(values ...any) string {
	return "[" + joinNonNull(", ", mapSlice(values, orJSONNull)) + "]"
}

func jsonObject(values ...any) string {
	if len(values)%2 != 0 {
		panic(wire.NewError(sqlstate.InvalidParameterValue, "argument list must have even number of elements"))
	}
	var members []any
	for i := 0; i < len(values); i += 2 {
		members = append(members, jsonMember(values[i], values[i+1]))
	}
	return "{" + joinNonNull(", ", members) + "}"
}

// jsonMember formats one member of an object. key and value are JSON texts; a key that is not a string
// is quoted.
func jsonMember(key, value any) string {
	name := orJSONNull(key).(string)
	if name == "null" {
		panic(wire.NewError(sqlstate.NullValueNotAllowed, "the key of a JSON object must not be null"))
	}
	if strings.ContainsAny(name[:1], "[{") {
		panic(invalidJSONKey())
	}
	if !strings.HasPrefix(name, `"`) {
		name = quoteJSON(name)
	}
	return name + " : " + orJSONNull(value).(string)
}

func decodeJSON(text string) (v any) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&v); err != nil || !json.Valid([]byte(text)) {
		panic(wire.NewError(sqlstate.InvalidTextRepresentation, "invalid input syntax for type json: %q", text))
	}
	return v
}

// jsonbText formats a decoded JSON value as jsonb does: each key appears once, and shorter keys come
// first.
func jsonbText(v any) string {
	var parts []string
	switch v := plain(v).(type) {
	case []any:
		for _, item := range v {
			parts = append(parts, jsonbText(item))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case map[string]any:
		for _, key := range slices.SortedFunc(maps.Keys(v), func(x, y string) int { return cmp.Or(cmp.Compare(len(x), len(y)), strings.Compare(x, y)) }) {
			parts = append(parts, quoteJSON(key)+": "+jsonbText(v[key]))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case string:
		return quoteJSON(checkDecoded(v))
	case json.Number:
		text := parseDecimal(string(v)).String()
		if len(text) > 8*len(v) { // Exponents could otherwise make a huge value of a short one.
			panic(tooLong())
		}
		return text
	case nil:
		return "null"
	}
	return fmt.Sprint(v)
}

// checkParseSize returns text as bytes, and panics if it is too long to be parsed.
func checkParseSize(text string) []byte {
	if len(text) > maxParsed {
		panic(tooLong())
	}
	return []byte(text)
}

// decodeOrZero decodes JSON as a T. It returns the zero value if text holds another kind of value.
func decodeOrZero[T any](text string) (v T) {
	_ = json.Unmarshal(checkParseSize(text), &v)
	return v
}

func jsonField(object, key string) json.RawMessage {
	return decodeOrZero[map[string]json.RawMessage](object)[key]
}

// jsonElement returns element n of a JSON array, counted from 0. A negative n counts from the end.
func jsonElement(list string, n int) json.RawMessage {
	items := decodeOrZero[[]json.RawMessage](list)
	if n < 0 {
		n += len(items)
	}
	if n < 0 || n >= len(items) {
		return nil
	}
	return items[n]
}

// jsonbElement is like jsonElement, but a scalar counts as an array of one element.
func jsonbElement(list string, n int) json.RawMessage {
	if !strings.ContainsAny(list[:1], "[{") {
		list = "[" + list + "]"
	}
	return jsonElement(list, n)
}

// jsonText converts a JSON value to an SQL value. If asText is true, it unquotes a string and converts
// null to NULL, as ->> does.
func jsonText(v json.RawMessage, asText bool) any {
	var text string
	switch {
	case v == nil, asText && string(v) == "null":
		return nil
	case asText && json.Unmarshal(v, &text) == nil:
		return checkDecoded(text)
	}
	return string(v)
}

func jsonElements(list string) (items []json.RawMessage) {
	if json.Unmarshal(checkParseSize(list), &items) != nil || items == nil {
		panic(wire.NewError(sqlstate.InvalidParameterValue, "cannot extract elements from a JSON value that is not an array"))
	}
	return items
}

func jsonTexts(list string, asText bool) []any {
	return mapSlice(jsonElements(list), func(item json.RawMessage) any { return jsonText(item, asText) })
}

func invalidJSONKey() *wire.Error {
	return wire.NewError(sqlstate.InvalidParameterValue, "the key of a JSON object must be a scalar")
}

// checkDecoded refuses a JSON string with an escape that text cannot hold. Go decodes half of a surrogate pair as
// the replacement character.
func checkDecoded(text string) string {
	if strings.ContainsAny(text, "\x00\ufffd") {
		panic(wire.NewError(sqlstate.InvalidTextRepresentation, "unsupported Unicode escape sequence in JSON"))
	}
	return text
}
