package livesql

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

func charFunctions() map[string]any {
	return map[string]any{
		"to_char(timestamptz, text) text": func(t time.Time, format string) any { return formatTime(t, "UTC", format) },
		"to_char(timestamp, text) text":   func(t time.Time, format string) any { return formatTime(t, "", format) },
		"to_char(interval, text) text":    formatInterval,
		"to_char(float8, text) text": func(x float64, format string) string {
			return formatNumber(format, func(decimals int) string {
				text := strconv.FormatFloat(finite(x), 'f', decimals, 64)
				if len(strings.Replace(strings.TrimPrefix(text, "-"), ".", "", 1)) > 15 {
					panic(unsupported("to_char of a double with more than 15 digits").WithHint("cast it to numeric"))
				}
				return text
			})
		},
		"to_char(EXACT, text) text": func(x number, format string) string {
			return formatNumber(format, func(decimals int) string { return asDecimal(x).round(decimals).String() })
		},
	}
}

// timePatterns lists the date and time patterns of to_char, with longer ones before their beginnings.
const timePatterns = `HH24|HH12|HH|MI|SSSS|SS|MS|US|FF[1-6]|Y,YYY|Y{1,4}|IDDD|ID|IW|IY{0,3}|MONTH|MON|MM|DAY|DDD|DD|DY|` +
	`WW|W|D|Q|AM|PM|[AP]\.M\.|AD|BC|A\.D\.|B\.C\.|CC|J|RM|TZ[HM]?|OF|FX|TM|FM`

// timeFields matches quoted text, or a pattern with its modifiers. All other text is copied literally.
var timeFields = regexp.MustCompile(`"[^"\\]*"|["\\]|(?:FM|fm)?(?:Month|Mon|Day|Dy|` + timePatterns + "|" +
	strings.ToLower(timePatterns) + `)(?:TH|th|SP)?`)

// checkFormat limits a format string to the maximum length of a query.
func checkFormat(format string) {
	if len(format) > maxQueryLength {
		panic(tooLong())
	}
}

func formatTime(t time.Time, zone, format string) any {
	return replaceFields(format, func(name string) string {
		if name == "TZ" {
			return zone
		}
		return timeField(t, name)
	})
}

func replaceFields(format string, field func(name string) string) any {
	if format == "" {
		return nil
	}
	checkFormat(format)
	return timeFields.ReplaceAllStringFunc(format, func(pattern string) string {
		if len(pattern) > 1 && pattern[0] == '"' {
			return strings.Trim(pattern, `"`)
		}
		name := strings.TrimPrefix(strings.TrimPrefix(pattern, "FM"), "fm")
		short := name != pattern && !strings.EqualFold(name, "MS") && !strings.EqualFold(name, "US")
		text := field(strings.ToUpper(name))
		switch name {
		case strings.ToUpper(name):
			text = strings.ToUpper(text)
		case strings.ToLower(name):
			text = strings.ToLower(text)
		}
		if short {
			text = regexp.MustCompile(`\b0+(\d)`).ReplaceAllString(strings.TrimSpace(text), "$1")
		}
		return text
	})
}

func timeField(t time.Time, name string) string {
	if layout, ok := map[string]string{"HH24": "15", "HH12": "03", "HH": "03", "MI": "04", "SS": "05", "YYYY": "2006", "YY": "06", "MON": "Jan",
		"MM": "01", "DDD": "002", "DD": "02", "DY": "Mon", "AM": "PM", "PM": "PM", "OF": "-07"}[name]; ok {
		return t.Format(layout)
	}
	part := func(unit string) any { return partOfTime(unit, t) }
	text, ok := map[string]string{
		"MONTH": fmt.Sprintf("%-9s", t.Month()), "DAY": fmt.Sprintf("%-9s", t.Weekday()),
		"MS": fmt.Sprintf("%03d", t.Nanosecond()/1e6), "US": fmt.Sprintf("%06d", t.Nanosecond()/1e3),
		"IYYY": fmt.Sprintf("%04d", part("isoyear")), "IW": fmt.Sprintf("%02d", part("week")), "WW": fmt.Sprintf("%02d", (t.YearDay()+6)/7),
		"ID": fmt.Sprint(part("isodow")), "D": fmt.Sprint(int(t.Weekday()) + 1), "Q": fmt.Sprint(part("quarter")),
	}[name]
	if !ok {
		panic(unsupported("to_char pattern " + name))
	}
	return text
}

// formatInterval implements to_char for an interval.
func formatInterval(i interval, format string) any {
	if min(i.months, i.days, i.micros) < 0 {
		panic(unsupported("to_char of a negative interval"))
	}
	return replaceFields(format, func(name string) string {
		switch name {
		case "YYYY":
			return fmt.Sprintf("%04d", i.months/12)
		case "MM":
			return fmt.Sprintf("%02d", i.months%12)
		case "DD":
			return fmt.Sprintf("%02d", i.days)
		case "HH24":
			return fmt.Sprintf("%02d", i.micros/hour)
		case "HH", "HH12", "MI", "SS", "MS", "US":
			return timeField(time.UnixMicro(i.micros).UTC(), name)
		}
		panic(unsupported("to_char pattern " + name + " for an interval"))
	})
}

// numberFields matches the numeric patterns of to_char (table 9.27 of the PostgreSQL manual).
var numberFields = regexp.MustCompile(`(?is)"[^"]*"|FM|PR|RN|TH|EEEE|MI|PL|SG|.`)

// supportedNumberFormat matches digits with at most one sign, between optional texts.
var supportedNumberFormat = regexp.MustCompile(strings.NewReplacer(
	"text", `("[^"\\]*"|[ %$Lx#:=/()])*`,
	"digits", `([90](([,G ]|"[^"\\]*")*[90])*([.D][90]+)?)`,
).Replace(`(?i)^(FM)?text((S|MI|SG|PL)digits|digits(S|MI|SG|PL|PR)?)text$`))

// numberFormat is a parsed numeric format.
type numberFormat struct {
	places       string // places has a 9 or a 0 for each digit before the decimal point.
	decimals     string // decimals has a 9 or a 0 for each digit after the decimal point.
	blank        string // blank is the padding: a space, or "" with FM.
	bracket      bool   // bracket is set by PR, which shows a negative number as <1>.
	explicitSign bool   // explicitSign is true if the format positions the sign, other than with an S before the digits.
	showPlus     bool   // showPlus is true if a positive number also has a sign.
}

func parseNumberFormat(fields []string) numberFormat {
	f, shape := numberFormat{blank: " "}, ""
	for _, field := range fields {
		switch strings.ToUpper(field) {
		case "FM":
			f.blank = ""
		case "PR":
			f.bracket = true
		case "RN", "TH", "EEEE", "V":
			panic(wire.NewError(sqlstate.FeatureNotSupported, "to_char pattern %s cannot be used in the console", field))
		case "S":
			f.showPlus, f.explicitSign = true, shape != ""
		case "MI", "SG":
			f.explicitSign = true
		case "D":
			shape += "."
		case "9", "0", ".":
			shape += field
		}
	}
	f.places, f.decimals, _ = strings.Cut(shape, ".")
	return f
}

// padDigits returns one character for each digit position of the format: a digit or a space, or # if
// the number does not fit.
func (f numberFormat) padDigits(text string) string {
	whole, fraction, _ := strings.Cut(text, ".")
	showsFraction := f.blank != "" || strings.Contains(f.decimals, "0") || strings.Trim(fraction, "0") != ""
	if whole == "0" && f.decimals != "" && showsFraction && !strings.Contains(f.places, "0") {
		whole = ""
	}
	missing := len(f.places) - len(whole)
	if missing < 0 {
		return strings.Repeat("#", len(f.places+f.decimals))
	}
	blanks := min(missing, strings.Index(f.places+"0", "0"))
	return strings.Repeat(" ", blanks) + strings.Repeat("0", missing-blanks) + whole + fraction
}

// formatNumber implements to_char for a number. round returns the number with the given count of
// decimal places.
func formatNumber(format string, round func(decimals int) string) string {
	checkFormat(format)
	fields := numberFields.FindAllString(format, -1)
	f := parseNumberFormat(fields)
	if !supportedNumberFormat.MatchString(format) {
		panic(unsupported("this format of to_char"))
	}
	text, negative := strings.CutPrefix(round(len(f.decimals)), "-")
	digits, begin := f.padDigits(text), -1
	var b strings.Builder
	for _, field := range fields {
		digit := field == "9" || field == "0"
		if begin < 0 && ((digit && digits[0] != ' ') || strings.Contains(".Dd", field)) {
			begin = b.Len() // The sign is inserted here.
		}
		if digit {
			b.WriteString(f.nextDigit(digits))
			digits = digits[1:]
		} else {
			b.WriteString(f.formatNonDigit(field, negative, begin >= 0))
		}
	}
	if begin < 0 {
		begin = b.Len()
	}
	before, after := f.signs(negative)
	return b.String()[:begin] + before + b.String()[begin:] + after
}

// nextDigit returns the output for the first of the remaining digits. FM omits trailing zeros.
func (f numberFormat) nextDigit(remaining string) string {
	switch {
	case remaining[0] == ' ':
		return f.blank
	case f.blank == "" && len(remaining) < len(f.decimals)-strings.LastIndex(f.decimals, "0") && strings.Trim(remaining, "0") == "":
		return ""
	}
	return remaining[:1]
}

// formatNonDigit returns the output for a pattern that is not a digit.
func (f numberFormat) formatNonDigit(field string, negative, begun bool) string {
	sign := map[bool]string{true: "-", false: "+"}[negative]
	switch strings.ToUpper(field) {
	case "FM", "PR":
		return ""
	case "D":
		return "."
	case "L":
		return " "
	case ",", "G":
		return map[bool]string{true: ",", false: f.blank}[begun]
	case "S":
		return map[bool]string{true: sign}[f.explicitSign]
	case "SG":
		return sign
	case "MI":
		return map[bool]string{true: "-", false: f.blank}[negative]
	case "PL":
		return map[bool]string{true: f.blank, false: "+"}[negative]
	}
	return strings.Trim(field, `"`)
}

// signs returns the text to put before and after the digits, unless the format positions the sign
// itself.
func (f numberFormat) signs(negative bool) (before, after string) {
	switch {
	case f.bracket && negative:
		return "<", ">"
	case f.bracket:
		return f.blank, f.blank
	case f.explicitSign:
		return "", ""
	case negative:
		return "-", ""
	case f.showPlus:
		return "+", ""
	}
	return f.blank, ""
}
