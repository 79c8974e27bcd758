package certs

import (
	"strings"
	"testing"
)

func TestConnConfigErrorOmitsConninfo(t *testing.T) {
	t.Parallel()
	for _, conninfo := range []string{"postgres://app:open/sesame@127.0.0.1/shop", `dbname=shop password='a\' sesame' port=x`} {
		_, err := ConnConfig(conninfo)
		if err == nil || strings.Contains(err.Error(), "sesame") || strings.Contains(err.Error(), "shop") {
			t.Errorf("%s: got %v", conninfo, err)
		}
	}
}
