package ownwords

import (
	"cmp"
	"flag"
	"go/scanner"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write words.txt")

func TestApply(t *testing.T) {
	f := Filter{}
	f.Allow("db1.example:5432 /srv/data web")
	for text, want := range map[string]string{
		`node 1 is down: dial tcp db1.example:5432: connect: connection refused`:   "",
		`the primary's WAL in /srv/data ends at 0/3000A28, after 1m2.5s (100%).`:   "",
		`3 of 4 transactions of user "web" have failed: *** (SQLSTATE 22P02)`:      "",
		`no user ann@mail.example, node@primary.host or Zoë`:                       "no user ***, *** or ***",
		`invalid value "the primary" or 'node', key (id)=(4111111111111111)`:       "invalid value *** or ***, key (id)=(***)",
		"password=hunter2 at 10.1.2.3\n555-0100 \"a \\\" node\" and \"not the end": "password=*** at ***\n*** *** and ***",
	} {
		if got := f.Apply(text); got != cmp.Or(want, text) {
			t.Errorf("%s\nbecame %s", text, got)
		}
	}
}

func FuzzApply(f *testing.F) {
	f.Add(`node "a\`, `'s (SQLSTATE `)
	f.Fuzz(func(t *testing.T, before, after string) {
		if got := Filter(nil).Apply(before + "hunter2" + after); strings.Contains(got, "hunter2") {
			t.Errorf("got %q", got)
		}
	})
}

// TestWordList checks that words.txt has nearly all words of the messages. It need not change with each of them.
func TestWordList(t *testing.T) {
	words := wordsOfMessages(t)
	if *rewrite {
		if err := os.WriteFile("words.txt", []byte(strings.Join(words, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	limit := len(words) / 20
	if missing := slices.DeleteFunc(words, func(w string) bool { return ownWords()[w] }); len(missing) > limit {
		t.Errorf("words.txt lacks %v; run this test with -rewrite", missing)
	}
}

// wordsOfMessages returns the words in the string literals of the service, and in the errors of the system and of Go.
func wordsOfMessages(t *testing.T) []string {
	texts := []string{"dial tcp lookup i/o timeout context deadline exceeded unexpected EOF exit status signal killed"}
	for errno := range syscall.ENOTRECOVERABLE {
		texts = append(texts, errno.Error())
	}
	unrelated := regexp.MustCompile(`/(testsupport|importer|demo|livesql|sqlparse|bench|bin)/|_test\.go$`)
	err := filepath.WalkDir("../../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || unrelated.MatchString(path) {
			return err
		}
		source, err := os.ReadFile(path)
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(path, -1, len(source)), source, nil, 0)
		for _, kind, literal := s.Scan(); kind != token.EOF; _, kind, literal = s.Scan() {
			if text, err := strconv.Unquote(literal); err == nil && literal[0] == '"' {
				texts = append(texts, text)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	all, plain := Filter{}, regexp.MustCompile(`^([a-z][a-z_.-]*|i/o)$`)
	all.Allow(strings.Join(texts, " "))
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(w string) bool { return !plain.MatchString(w) })
}
