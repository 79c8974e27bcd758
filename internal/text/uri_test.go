package text

import "testing"

func TestRedactMalformedURI(t *testing.T) {
	uris := []string{"postgres://app:sesame", "postgres://app:sesame/shop", "https://app:se/same@db", "https://app:/sesame@db",
		"amqp://app:12/sesame@db", "postgres://app:sesame@db:port/shop"}
	for _, password := range []string{"ab/cd", "/abcd", "12x/c+d=", `a\/b`, "12/cd", "12/c+d=", "ab/c d", "ab/c@d", "a@b/cd",
		`a/b"c`, "12#a/b", "12?a/b", "12,a/b", "a:b/c"} {
		uris = append(uris, "postgres://app@eu:"+password+"@db/shop")
	}
	for _, uri := range uris {
		got := RedactURIs("cannot reach " + uri + "\nnext line")
		if got != "cannot reach ***\nnext line" || !HasURIWithPassword(uri) {
			t.Errorf("%s: got %s", uri, got)
		}
	}
}

func TestURIWithoutPassword(t *testing.T) {
	for _, s := range []string{"https://db:8080/@shop", `https:\/\/db:8080\/@shop`, "postgres://a:5432,b:5432/shop?user=app@db",
		"https://[::1]:8080/@shop", "https://db/a:b@c", "format('http://%s:%s', a, b)", "ldap://db:389: refused", "file:///a@b"} {
		if HasURIWithPassword(s) {
			t.Errorf("%s has no password", s)
		}
	}
}
