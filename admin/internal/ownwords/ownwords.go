// Package ownwords reduces free text to the parts that pgherd has composed itself, for a bug report.
//
// Findings, reasons and events quote servers, programs and administrators. They also come from other members and from
// the files of earlier releases, so the places that compose them cannot vouch for them. A Filter therefore works from
// a list of what is allowed: the words of pgherd's own messages, small numbers, and the names that its caller adds.
// Whatever is missing from that list costs the report a word, and reveals nothing.
//
// words.txt has the words. To update it, run go test ./admin/internal/ownwords -rewrite.
package ownwords

import (
	_ "embed"
	"regexp"
	"strings"
	"sync"
)

const mask = "***"

//go:embed words.txt
var wordList string

var ownWords = sync.OnceValue(func() map[string]bool {
	all := map[string]bool{}
	for word := range strings.FieldsSeq(wordList) {
		all[word] = true
	}
	return all
})

const wordPattern = `[^\s"'(),:;=\[\]]+(?:'s\b)?`

var (
	word = regexp.MustCompile(wordPattern)
	// part matches a SQLSTATE, a quotation, which may lack its end, or a word.
	part = regexp.MustCompile(`SQLSTATE [0-9A-Z]{5}\b|"(?:[^"\\]|\\.)*"?|'[^']*'?|` + wordPattern)
	// quantity matches counts, process IDs, durations, sizes, versions, dates, WAL positions and parameters.
	quantity = regexp.MustCompile(`^(\d{1,7}(\.\d{1,3}){0,2}(%|[kmgt]b)?|([\d.]{1,12}(h|m|s|ms|µs|ns))+|20\d\d-\d\d-\d\d|` +
		`[0-9a-f]{1,8}/[0-9a-f]{1,8}|\$\d{1,4}|[-+*/<>]*)$`)
)

// canonical returns a word as the lists have it.
func canonical(word string) string {
	return strings.TrimSuffix(strings.ToLower(strings.TrimRight(word, ".!?")), "'s")
}

// Filter has the names that are allowed besides pgherd's own words. A nil Filter has none.
type Filter map[string]bool

// Allow adds the words of a text that is known to be safe, such as a host or a path in the configuration.
func (f Filter) Allow(names string) {
	for _, name := range word.FindAllString(names, -1) {
		f[canonical(name)] = true
	}
}

// Apply replaces each word that is not allowed with ***. A quotation stays only if it is one of the names.
func (f Filter) Apply(text string) string {
	return part.ReplaceAllStringFunc(text, func(p string) string {
		switch key := canonical(p); {
		case strings.HasPrefix(p, "SQLSTATE "), f[strings.Trim(key, `"'`)], ownWords()[key], quantity.MatchString(key):
			return p
		}
		return mask
	})
}
