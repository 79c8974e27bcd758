// Package text reads hand-edited text files in the forms that editors and Windows tools save: with a
// byte order mark, in UTF-16, or with any kind of line ending. It also finds the word that a user has
// misspelled.
package text

import (
	"bytes"
	"encoding/binary"
	"os"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/hbollon/go-edlib"
)

const byteOrderMark = "\ufeff"

// Read reads a file and converts it with Decode.
func Read(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	return Decode(data), err
}

// Decode converts data to UTF-8 without a byte order mark and with \n line endings. It does not
// transcode encodings other than UTF-16.
func Decode(data []byte) []byte {
	if order := utf16ByteOrder(data); order != nil {
		units := make([]uint16, 0, len(data)/2)
		for ; len(data) >= 2; data = data[2:] {
			units = append(units, order.Uint16(data))
		}
		data = []byte(string(utf16.Decode(units)))
	}
	data = bytes.TrimPrefix(data, []byte(byteOrderMark))
	if bytes.IndexByte(data, '\r') < 0 {
		return data
	}
	return []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(data)))
}

// utf16ByteOrder returns the byte order of UTF-16 data, or nil for other data. Without a byte order
// mark it relies on the first character, which is ASCII in all files that pgherd reads.
func utf16ByteOrder(data []byte) binary.ByteOrder {
	switch {
	case len(data) < 2 || len(data)%2 != 0:
		return nil
	case data[0] == 0xfe && data[1] == 0xff, data[0] == 0 && data[1] != 0:
		return binary.BigEndian
	case data[0] == 0xff && data[1] == 0xfe, data[0] != 0 && data[1] == 0:
		return binary.LittleEndian
	}
	return nil
}

// Nearest returns the choice that word most likely misspells, or "" if none is close. At most a third
// of the characters may differ.
func Nearest(word string, choices []string) string {
	return NearestWithin(utf8.RuneCountInString(word)/3, word, choices)
}

// NearestWithin returns the first of the choices that are the fewest edits away from word, or "" if all
// need more than maxEdits. It ignores case.
func NearestWithin(maxEdits int, word string, choices []string) (best string) {
	if len(word) > 64 { // No name is that long, and the search takes quadratic time.
		return ""
	}
	for _, choice := range choices {
		if d := edlib.OSADamerauLevenshteinDistance(strings.ToUpper(word), strings.ToUpper(choice)); d <= maxEdits {
			best, maxEdits = choice, d-1
		}
	}
	return best
}
