package ddlproof

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// TestGate runs steps for one lease. Each step takes a second, and "reply" is when the checked reply arrives.
func TestGate(t *testing.T) {
	for steps, want := range map[string]string{
		"open unsafe reply":                                   "passes",
		"open ddl end reply":                                  "passes",
		"ddl end open unsafe reply":                           "passes",
		"ddl open-exposed reply":                              "passes",
		"ddl open-exposed unsafe reply":                       "fails",
		"open unsafe ddl-elsewhere end reply":                 "passes",
		"open unsafe ddl reply":                               "waits",
		"open unsafe ddl end reply":                           "fails",
		"open unsafe ddl in-time held reply":                  "waits",
		"open unsafe ddl in-time held reply end":              "fails",
		"open unsafe ddl in-time reply held":                  "passes",
		"open unsafe ddl in-time reply held end":              "passes",
		"open unsafe ddl in-time reply end held":              "fails",
		"open unsafe ddl reply held":                          "waits",
		"open unsafe ddl in-time harmless end reply":          "passes",
		"open unsafe ddl harmless end reply":                  "fails",
		"open unsafe ddl in-time end harmless reply":          "fails",
		"open unsafe ddl exempt end reply":                    "passes",
		"open unsafe ddl exempt end advance ddl end reply":    "fails",
		"open unsafe ddl end ddl in-time harmless advance":    "fails",
		"open unsafe ddl safe end reply":                      "passes",
		"open unsafe ddl safe end advance unsafe reply":       "fails",
		"open unsafe refuse reply":                            "fails",
		"open unsafe ddl end refuse close unsafe reply":       "passes",
		"open unsafe ddl exempt open unsafe ddl in-time held": "waits",
	} {
		var log Log
		var gate Gate
		var proof *Proof
		now := time.Now()
		arrived := now.Add(time.Hour)
		actions := map[string]func(){
			"open":          func() { gate.Open("shop", log.Newest(), false) },
			"open-exposed":  func() { gate.Open("shop", log.Newest(), true) },
			"close":         gate.Close,
			"unsafe":        gate.MarkUnsafe,
			"safe":          gate.MarkSafe,
			"advance":       gate.Advance,
			"exempt":        func() { gate.Exempt(proof) },
			"refuse":        func() { gate.Refuse(errors.New("refused")) },
			"reply":         func() { arrived = now },
			"ddl":           func() { proof = log.Add("shop") },
			"ddl-elsewhere": func() { proof = log.Add("other") },
			"in-time":       func() { proof.InTime() },
			"held":          func() { proof.Held(now) },
			"harmless":      func() { proof.Harmless() },
			"end":           func() { proof.End(errors.New("ended")) },
		}
		for step := range strings.FieldsSeq(steps) {
			now = now.Add(time.Second)
			actions[step]()
		}
		got := "waits"
		passes, never := gate.Check(arrived)
		if passes {
			got = "passes"
		} else if never != nil {
			got = "fails"
		}
		if got != want {
			t.Errorf("%s: the reply %s, want %s", steps, got, want)
		}
	}
}
