package server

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

// maxOnLoop is the longest text, in bytes, that is parsed on the event loop: a
// microsecond for each byte is what it may take.
const maxOnLoop = 8 << 10

// spelling is how a session's texts are written, by what the server reports. Sessions share it: it never changes.
type spelling struct {
	reported    pool.Settings     // that it was read from
	encoding    encoding.Encoding // nil for UTF-8
	unknown     bool              // nobody here knows the encoding
	backslashes bool              // they escape in all constants: standard_conforming_strings is off
}

// spelling is the session's present one.
func (s texts) spelling() *spelling {
	reported := s.settings.reported
	if s.spelled == nil || s.spelled.reported != reported {
		if last := s.worker.spelled; last == nil || last.reported != reported {
			s.worker.spelled = spellingOf(reported)
		}
		s.spelled = s.worker.spelled
	}
	return s.spelled
}

func spellingOf(reported pool.Settings) *spelling {
	w := &spelling{reported: reported}
	if standard, _ := reported.Lookup("standard_conforming_strings"); standard == "off" {
		w.backslashes = true
	}
	if name, _ := reported.Lookup("client_encoding"); name != "" && name != "UTF8" {
		w.encoding = encodings[name]
		w.unknown = w.encoding == nil
	}
	return w
}

// write is a line of ours as the client reads it.
func (w *spelling) write(line string) string {
	if w.encoding == nil {
		return line
	}
	written, err := encoding.ReplaceUnsupported(w.encoding.NewEncoder()).String(line)
	if err != nil {
		return line
	}
	return written
}

// encodings are those of PostgreSQL's that have characters of a byte below 128 only where
// ASCII has them, or are known to the letter. It is only read.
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

// read is a text as the parser takes it; false when it means something else there.
func (w *spelling) read(sql []byte) ([]byte, bool) {
	if w.backslashes && bytes.IndexByte(sql, '\\') >= 0 {
		return nil, false
	}
	if w.encoding == nil && !w.unknown || isASCII(sql) {
		return sql, true
	}
	if w.unknown {
		return nil, false
	}
	text, err := w.encoding.NewDecoder().Bytes(sql)
	return text, err == nil && !bytes.ContainsRune(text, utf8.RuneError)
}

// details are what the facts of a text leave open, with names and values as the session writes
// them; nil when that is nothing.
func (s texts) details(f *sqlparse.Facts, text func() []byte) *sqlparse.Details {
	if !f.Open() {
		return nil
	}
	parser, w, sql := s.worker.srv.parser, s.spelling(), text()
	d := parser.Details(f, sql)
	if w.encoding == nil || isASCII(sql) {
		return d
	}
	own := *d
	if read, readable := w.read(sql); readable {
		own.Namings = slices.Clone(parser.Details(f, read).Namings)
	}
	for i := range own.Namings {
		own.Namings[i].Text, _ = w.encoding.NewEncoder().String(own.Namings[i].Text) // it was read with that
	}
	return &own
}

// respelled is a text that was written when the server reported before, with whatever follows
// it behind a zero, as the session writes at present: what was prepared stays the same when
// client_encoding changes. It is false where it has characters that can't be written so.
func (s texts) respelled(body string, before pool.Settings) (string, bool) {
	if before == s.settings.reported {
		return body, true
	}
	sql, types, typed := strings.Cut(body, "\x00")
	from, _ := before.Lookup("client_encoding")
	to, _ := s.settings.reported.Lookup("client_encoding")
	kept, _ := s.settings.reported.Lookup("server_encoding")
	read, write := encodings[from], encodings[to]
	if from == to || kept == "SQL_ASCII" || isASCII(sql) || read == nil && from != "UTF8" || write == nil && to != "UTF8" {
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

func isASCII[T string | []byte](text T) bool {
	for i := range len(text) {
		if text[i] >= utf8.RuneSelf {
			return false
		}
	}
	return true
}

// parse finds the facts of a text. The lists of texts count here, for the text is not
// at hand when a prepared statement runs.
func (s texts) parse(sql []byte) *sqlparse.Facts {
	judge := s.worker.srv.config().Judge
	text, readable := s.spelling().read(sql)
	if !readable {
		return judge.Text(s.worker.srv.parser.Unread(sql), sql)
	}
	return judge.Text(s.parseText(text), sql)
}

// parseText parses long texts beside the event loop.
func (s texts) parseText(text []byte) *sqlparse.Facts {
	if len(text) <= maxOnLoop || s.turn == nil {
		return s.worker.srv.parser.Parse(text)
	}
	s.turn.pace.gaveWay = true
	return s.parseApart(text)
}

func (s texts) parseApart(text []byte) (f *sqlparse.Facts) {
	s.turn.task.Await(func() { f = s.worker.srv.parser.Parse(text) })
	return f
}

// spells reports whether the values of settings, as they stand in the session's texts, are
// those that the server has.
func (s texts) spells(settings []sqlparse.Setting) bool {
	if w := s.spelling(); w.encoding == nil && !w.unknown {
		return true
	}
	return !slices.ContainsFunc(settings, func(set sqlparse.Setting) bool { return !isASCII(set.Value) })
}
