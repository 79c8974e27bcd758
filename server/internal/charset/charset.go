// Package charset converts SQL between a client's encoding and UTF-8, which the parser reads.
package charset

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/korean"
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/traditionalchinese"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/sqlparse"
)

// Encoding describes how a session's SQL is encoded, according to the parameters that the server
// reports. It is immutable, so sessions share it.
type Encoding struct {
	reported         pool.Settings     // reported holds the parameters from which the other fields were derived.
	encoding         encoding.Encoding // encoding is nil for UTF-8 and for an unknown encoding.
	unknown          bool              // unknown is set if pgherd does not support the client encoding.
	backslashEscapes bool              // backslashEscapes is set if standard_conforming_strings is off.
}

// New returns the encoding that a server's reported parameters describe.
func New(reported pool.Settings) *Encoding {
	w := &Encoding{reported: reported}
	if standard, _ := reported.Lookup("standard_conforming_strings"); standard == "off" {
		w.backslashEscapes = true
	}
	if name, _ := reported.Lookup("client_encoding"); name != "" && name != "UTF8" {
		w.encoding = encodings[name]
		w.unknown = w.encoding == nil
	}
	return w
}

// Encode converts a line that pgherd generated to the client encoding.
func (e *Encoding) Encode(line string) string {
	if e.encoding == nil {
		return line
	}
	written, err := encoding.ReplaceUnsupported(e.encoding.NewEncoder()).String(line)
	if err != nil {
		return line
	}
	return written
}

// encodings maps PostgreSQL's encoding names to converters. It lists the encodings that use bytes below
// 128 only for ASCII characters, and those that the converter matches exactly. It is never modified.
var encodings = map[string]encoding.Encoding{
	"LATIN1": charmap.ISO8859_1, "LATIN2": charmap.ISO8859_2, "LATIN3": charmap.ISO8859_3, "LATIN4": charmap.ISO8859_4,
	"LATIN5": charmap.ISO8859_9, "LATIN6": charmap.ISO8859_10, "LATIN7": charmap.ISO8859_13, "LATIN8": charmap.ISO8859_14,
	"LATIN9": charmap.ISO8859_15, "LATIN10": charmap.ISO8859_16,
	"ISO_8859_5": charmap.ISO8859_5, "ISO_8859_6": charmap.ISO8859_6, "ISO_8859_7": charmap.ISO8859_7, "ISO_8859_8": charmap.ISO8859_8,
	"WIN1250": charmap.Windows1250, "WIN1251": charmap.Windows1251, "WIN1252": charmap.Windows1252, "WIN1253": charmap.Windows1253,
	"WIN1254": charmap.Windows1254, "WIN1255": charmap.Windows1255, "WIN1256": charmap.Windows1256, "WIN1257": charmap.Windows1257,
	"WIN1258": charmap.Windows1258, "WIN866": charmap.CodePage866, "WIN874": charmap.Windows874,
	"KOI8R": charmap.KOI8R, "KOI8U": charmap.KOI8U,
	"EUC_JP": japanese.EUCJP, "SJIS": japanese.ShiftJIS, "EUC_KR": korean.EUCKR, "UHC": korean.EUCKR,
	"EUC_CN": simplifiedchinese.GBK, "GBK": simplifiedchinese.GBK, "GB18030": simplifiedchinese.GB18030, "BIG5": traditionalchinese.Big5,
}

// Decode converts SQL to UTF-8 for the parser. It returns false if the parser would read the SQL
// differently than the server does.
func (e *Encoding) Decode(sql []byte) ([]byte, bool) {
	if e.backslashEscapes && bytes.IndexByte(sql, '\\') >= 0 {
		return nil, false
	}
	if (e.encoding == nil && !e.unknown) || IsASCII(sql) {
		return sql, true
	}
	if e.unknown {
		return nil, false
	}
	text, err := e.encoding.NewDecoder().Bytes(sql)
	return text, err == nil && !bytes.ContainsRune(text, utf8.RuneError)
}

func IsASCII[T string | []byte](text T) bool {
	for i := range len(text) {
		if text[i] >= utf8.RuneSelf {
			return false
		}
	}
	return true
}

// Describes reports whether e was derived from these reported parameters. e may be nil.
func (e *Encoding) Describes(reported pool.Settings) bool {
	return e != nil && e.reported == reported
}

// Details is like sqlparse.Parser.Details for a query in this encoding. The parser reads only UTF-8, so the changes of
// parameters and the statements of PREPARE commands are taken from a decoded copy of the query. Those statements are then
// encoded again.
func (e *Encoding) Details(parser *sqlparse.Parser, f *sqlparse.Facts, sql []byte) *sqlparse.Details {
	if f.Kind == sqlparse.Unknown {
		sql = e.WithoutEscapes(sql)
	}
	d := parser.Details(f, sql)
	if e.encoding == nil || IsASCII(sql) {
		return d
	}
	converted := *d
	if text, readable := e.Decode(sql); readable {
		decoded := parser.Details(f, text)
		converted.PrepareCommands = slices.Clone(decoded.PrepareCommands)
		converted.EarlyExecutes = decoded.EarlyExecutes
		if namesAreASCII(decoded) && e.Encode(string(text)) == string(sql) {
			e.adoptSettings(&converted, decoded, text)
		}
	}
	if d.Redefinition != nil { // Its names are in the client's encoding.
		converted.Redefinition = &sqlparse.Redefinition{Effects: d.SideEffects, Anything: true}
	}
	for i := range converted.PrepareCommands {
		// Encoding cannot fail, because the SQL was decoded from the same encoding.
		converted.PrepareCommands[i].Text, _ = e.encoding.NewEncoder().String(converted.PrepareCommands[i].Text)
	}
	return &converted
}

func namesAreASCII(d *sqlparse.Details) bool {
	settingsAre := !slices.ContainsFunc(d.Settings, func(set sqlparse.Setting) bool { return !IsASCII(set.Name) })
	return settingsAre && IsASCII(strings.Join(d.SetConfig.Names, ""))
}

// adoptSettings gives d the changes of parameters that were found in text, which is the same query in UTF-8.
func (e *Encoding) adoptSettings(d, decoded *sqlparse.Details, text []byte) {
	d.Unparsed = decoded.Unparsed
	d.Settings = decoded.Settings
	d.Inexact = slices.Clone(decoded.Inexact)
	for _, set := range decoded.Settings {
		if hasNonASCIIValue(set) { // The server stores it in its own encoding.
			d.Inexact = append(d.Inexact, set.Name)
		}
	}
	d.SetConfig = decoded.SetConfig
	d.Trackable = decoded.Trackable && len(d.Inexact) == 0
	d.InnerResets = nil
	var previous, end int
	for _, reset := range decoded.InnerResets {
		end += len(e.Encode(string(text[previous:reset.End])))
		previous = reset.End
		reset.End = end
		d.InnerResets = append(d.InnerResets, reset)
	}
}

// Reencode converts a statement to the session's current client_encoding, so that a prepared statement
// keeps its meaning when that setting changes. before and now hold the reported parameters from when
// the statement was prepared, and the current ones.
// Anything after a NUL in body is copied unchanged. The result is false if the
// current encoding cannot represent the SQL.
func Reencode(body string, before, now pool.Settings) (string, bool) {
	if before == now {
		return body, true
	}
	sql, types, typed := strings.Cut(body, "\x00")
	from, _ := before.Lookup("client_encoding")
	to, _ := now.Lookup("client_encoding")
	serverEncoding, _ := now.Lookup("server_encoding")
	read, write := encodings[from], encodings[to]
	unknownEncoding := (read == nil && from != "UTF8") || (write == nil && to != "UTF8")
	if from == to || serverEncoding == "SQL_ASCII" || IsASCII(sql) || unknownEncoding {
		return body, true
	}
	var err error
	if read != nil {
		sql, err = read.NewDecoder().String(sql)
	}
	if write != nil && err == nil {
		sql, err = write.NewEncoder().String(sql)
	}
	if typed {
		sql += "\x00" + types
	}
	return sql, err == nil
}

// ValuesAreExact reports whether the setting values parsed from the session's SQL are the same as on
// the server. A non-ASCII value may differ unless the client encoding is UTF-8.
func (e *Encoding) ValuesAreExact(settings []sqlparse.Setting) bool {
	if e.encoding == nil && !e.unknown {
		return true
	}
	return !slices.ContainsFunc(settings, hasNonASCIIValue)
}

func hasNonASCIIValue(set sqlparse.Setting) bool { return !IsASCII(set.Value) }

// SplitAfterTransactionEnd is sqlparse.SplitAfterTransactionEnd for SQL in this encoding.
func (e *Encoding) SplitAfterTransactionEnd(sql []byte) (n int, first bool) {
	decoded, readable := e.Decode(sql)
	if !readable {
		return 0, false
	}
	n, first = sqlparse.SplitAfterTransactionEnd(string(decoded))
	return len(e.Encode(string(decoded[:n]))), first
}

// FindFirstSnapshot is sqlparse.FindFirstSnapshot for SQL in this encoding. If whole is false, sql may end anywhere.
func (e *Encoding) FindFirstSnapshot(sql []byte, whole bool) (n int, found bool) {
	for !whole && len(sql) > 0 && sql[len(sql)-1] > ')' { // No encoding uses the lower bytes within a character.
		sql = sql[:len(sql)-1]
	}
	sql = e.WithoutEscapes(sql)
	decoded, readable := e.Decode(sql)
	if !readable { // The leading statements are almost always in ASCII.
		return sqlparse.FindFirstSnapshot(sql)
	}
	if whole {
		n = sqlparse.SplitBeforeSnapshot(string(decoded))
	} else {
		n, found = sqlparse.FindFirstSnapshot(decoded)
	}
	return len(e.Encode(string(decoded[:n]))), found || n > 0
}

// BlankStrings is sqlparse.BlankStrings for SQL in the client encoding.
func (e *Encoding) BlankStrings(sql []byte) []byte {
	if decoded, readable := e.Decode(sql); readable {
		return []byte(e.Encode(string(sqlparse.BlankStrings(decoded))))
	}
	unescaped := e.WithoutEscapes(sql)
	blanked := sqlparse.BlankStrings(unescaped)
	for i := 1; i < len(sql); i++ {
		mayContinueCharacter := sql[i-1] >= utf8.RuneSelf // as in SJIS
		if mayContinueCharacter {
			blanked[i] = unescaped[i]
		}
	}
	return blanked
}

var escapedQuotes = strings.NewReplacer(`\\`, "__", `\'`, "''")

// WithoutEscapes returns SQL whose string constants end in the same places if standard_conforming_strings is on.
func (e *Encoding) WithoutEscapes(sql []byte) []byte {
	if !e.backslashEscapes || bytes.IndexByte(sql, '\\') < 0 {
		return sql
	}
	return []byte(escapedQuotes.Replace(string(sql)))
}
