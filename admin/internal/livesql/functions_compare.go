package livesql

import "slices"

// compareFunctions returns the comparison operators and related functions, which work on all types.
func compareFunctions() map[string]any {
	return map[string]any{
		"=(any, any) bool":                comparison(func(order int) bool { return order == 0 }),
		"<>(any, any) bool":               comparison(func(order int) bool { return order != 0 }),
		"<(any, any) bool":                comparison(func(order int) bool { return order < 0 }),
		"<=(any, any) bool":               comparison(func(order int) bool { return order <= 0 }),
		">(any, any) bool":                comparison(func(order int) bool { return order > 0 }),
		">=(any, any) bool":               comparison(func(order int) bool { return order >= 0 }),
		"IS_DISTINCT_FROM(any, any) bool": func(a, b any) bool { return compareNulls(a, b, false) != 0 },
		"nullif(any, any) same": func(a, b any) any {
			if b != nil && compareNulls(a, b, false) == 0 {
				return nil
			}
			return a
		},
		"greatest(any, any...) same": func(values ...any) any { return extreme(values, 1) },
		"least(any, any...) same":    func(values ...any) any { return extreme(values, -1) },

		"IS_NULL(any) bool": func(v any) bool { return v == nil }, "IS_NOT_NULL(any) bool": func(v any) bool { return v != nil },
		"IS_TRUE(any) bool": func(v any) bool { return v == true }, "IS_NOT_TRUE(any) bool": func(v any) bool { return v != true },
		"IS_FALSE(any) bool": func(v any) bool { return v == false }, "IS_NOT_FALSE(any) bool": func(v any) bool { return v != false },
		"IS_UNKNOWN(any) bool": func(v any) bool { return v == nil }, "IS_NOT_UNKNOWN(any) bool": func(v any) bool { return v != nil },
		"not(bool) bool": func(b bool) bool { return !b },
	}
}

// extreme returns the greatest value if sign is 1, or the least if sign is -1. It ignores NULLs.
func extreme(values []any, sign int) (best any) {
	for _, v := range values {
		if v != nil && (best == nil || sign*compare(v, best) > 0) {
			best = v
		}
	}
	return best
}

func (f function) compares() bool {
	_, is := f.impl.(comparison)
	return is || slices.Contains([]string{"IS_DISTINCT_FROM", "nullif", "greatest", "least"}, f.name)
}
