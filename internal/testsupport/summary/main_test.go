package main

import (
	"strings"
	"testing"
)

func TestSummarize(t *testing.T) {
	const events = `{"Action":"start","Package":"a"}
{"Action":"output","Package":"a","Test":"TestGood","Output":"    a_test.go:1: a log of a test that passes\n"}
{"Action":"pass","Package":"a","Test":"TestGood"}
{"Action":"output","Package":"a","Test":"TestLDAP","Output":"    a_test.go:2: skipped because slapd is missing\n"}
{"Action":"skip","Package":"a","Test":"TestLDAP"}
{"Action":"pass","Package":"a","Elapsed":1}
{"Action":"start","Package":"b"}
{"Action":"output","Package":"b","Test":"TestBad","Output":"=== RUN   TestBad\n"}
{"Action":"output","Package":"b","Test":"TestBad","Output":"    b_test.go:1: got 1,\n        want 2\n"}
{"Action":"output","Package":"b","Test":"TestBad","Output":"    b_test.go:2: the server log of node 0\n"}
{"Action":"fail","Package":"b","Test":"TestBad"}
{"Action":"output","Package":"b","Test":"TestHangs","Output":"panic: test timed out\n"}
{"Action":"fail","Package":"b","Elapsed":2}
{"Action":"build-output","Output":"c.go:1: syntax error\n"}
{"Action":"start","Package":"c"}
{"Action":"fail","Package":"c"}
`
	const want = `ok    a                                       1.0 s  1 passed, 0 failed, 1 skipped
=== FAIL: b TestBad
    b_test.go:1: got 1,
        want 2
    b_test.go:2: the server log of node 0
=== FAIL: b TestHangs
panic: test timed out
FAIL  b                                       2.0 s  0 passed, 1 failed, 0 skipped
c.go:1: syntax error
FAIL  c                                       0.0 s  0 passed, 1 failed, 0 skipped

The failures, without the logs:
=== FAIL: b TestBad
    b_test.go:1: got 1,
        want 2
=== FAIL: b TestHangs
panic: test timed out

This host has skipped:
  1 of the tests, because slapd is missing

1 passed, 2 failed, 1 skipped
`
	var got strings.Builder
	summarize(strings.NewReader(events), &got)
	if got.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &got, want)
	}
}
