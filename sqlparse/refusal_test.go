package sqlparse

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRefusalExpires(t *testing.T) {
	f := New(10).Parse([]byte("SELECT a FROM t"))
	synctest.Test(t, func(t *testing.T) {
		f.RefuseStandby()
		for _, want := range []bool{true, false} {
			time.Sleep(refusalLifetime - time.Second)
			if f.StandbyRefused() != want {
				t.Errorf("StandbyRefused is not %v", want)
			}
		}
	})
}
