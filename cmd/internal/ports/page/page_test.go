package page

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/config"
)

// echo is a console that answers a query with the user name and the query text.
type echo struct{}

func (echo) RunSQL(_ context.Context, user, _, text string, emit func(pgproto3.BackendMessage) error) error {
	for _, message := range []pgproto3.BackendMessage{
		&pgproto3.NoticeResponse{Message: "a step"},
		&pgproto3.RowDescription{Fields: []pgproto3.FieldDescription{{Name: []byte("user")}, {Name: []byte("text")}, {Name: []byte("null")}}},
		&pgproto3.DataRow{Values: [][]byte{[]byte(user), []byte(text), nil}},
		&pgproto3.ErrorResponse{Message: "<b>", Code: "42601", Hint: "a hint"},
	} {
		if err := emit(message); err != nil {
			return err
		}
	}
	return nil
}

func (echo) Database() string     { return "pgpool" }
func (echo) Rights(string) string { return "" }

type authOptions struct{ trusted, plain bool }

func (p authOptions) authenticator() *auth.Authenticator {
	policy := auth.Policy{Auth: config.AuthScramSHA256, AllowPlainPassword: p.plain}
	if p.trusted {
		policy.Auth = config.AuthTrust
	}
	return auth.New(policy, users.New(map[string]config.Secret{"ann": config.NewSecret("secret")}, 1), hclog.NewNullLogger())
}

// TestLogin checks that a query runs as a user only after a login from the page's own origin, and that
// passwords are not accepted where others could read them.
func TestLogin(t *testing.T) {
	const right, anonymous = `{"user":"ann","password":"secret"}`, `""`
	for name, c := range map[string]struct {
		authOptions
		login   string
		header  map[string]string
		host    string
		from    string
		status  int
		runsAs  string
		refusal string
	}{
		"right password":               {login: right, status: 200, runsAs: `"ann"`},
		"wrong password":               {login: `{"user":"ann","password":"x"}`, status: 401, runsAs: anonymous, refusal: "wrong"},
		"no user":                      {login: `{}`, status: 400, runsAs: anonymous},
		"another site":                 {login: right, header: map[string]string{"Origin": "http://evil.example"}, status: 403, runsAs: anonymous},
		"remote client":                {login: right, from: "10.0.0.7:4711", status: 403, runsAs: anonymous, refusal: "http.cert_file"},
		"remote client, allowed":       {authOptions: authOptions{plain: true}, login: right, from: "10.0.0.7:4711", status: 200, runsAs: `"ann"`},
		"trusted":                      {authOptions: authOptions{trusted: true}, login: `{"user":"bob"}`, status: 200, runsAs: `"bob"`},
		"trusted, opened by host name": {authOptions: authOptions{trusted: true}, login: `{"user":"bob"}`, host: "evil.example", status: 403, runsAs: anonymous, refusal: "IP address"},
	} {
		t.Run(name, func(t *testing.T) {
			h := New(echo{}, c.authenticator(), hclog.NewNullLogger())
			send := func(path, body string, cookies []*http.Cookie) *http.Response {
				r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
				r.Host, r.RemoteAddr = "127.0.0.1:9187", "127.0.0.1:4711"
				if c.host != "" {
					r.Host = c.host
				}
				if c.from != "" {
					r.RemoteAddr = c.from
				}
				for key, value := range c.header {
					r.Header.Set(key, value)
				}
				for _, cookie := range cookies {
					r.AddCookie(cookie)
				}
				w := httptest.NewRecorder()
				h.ServeHTTP(w, r)
				return w.Result()
			}
			login := send("/page/login", c.login, nil)
			if body := read(t, login); login.StatusCode != c.status || !strings.Contains(body, c.refusal) {
				t.Errorf("%d %s, want %d %s", login.StatusCode, body, c.status, c.refusal)
			}
			c.header = nil
			got := read(t, send("/page/query", "SHOW <b>", login.Cookies()))
			want := `{"notice":"a step"}
{"columns":["user","text","null"]}
{"row":[` + c.runsAs + `,"SHOW \u003cb\u003e",null]}
{"error":"\u003cb\u003e","code":"42601","hint":"a hint"}
`
			if c.runsAs == anonymous {
				want = `{"error":"log in to run this statement"}` + "\n"
			}
			if got != want {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
		})
	}
}

func read(t *testing.T, r *http.Response) string {
	t.Helper()
	text, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestIsPageRequest checks that a load balancer's request for / does not get the page.
func TestIsPageRequest(t *testing.T) {
	for request, want := range map[string]bool{"GET / text/html,*/*": true, "GET / */*": false, "OPTIONS / text/html": false,
		"GET /page/app.js */*": true, "GET /primary text/html": false} {
		words := strings.Fields(request)
		r := httptest.NewRequest(words[0], words[1], nil)
		r.Header.Set("Accept", words[2])
		if got := IsPageRequest(r); got != want {
			t.Errorf("%s: %v", request, got)
		}
	}
}

// TestPageIsSelfContained checks that the page loads nothing from other origins.
func TestPageIsSelfContained(t *testing.T) {
	h := New(echo{}, authOptions{}.authenticator(), hclog.NewNullLogger())
	for _, path := range []string{"/", "/page/app.js", "/page/vendor/uplot.js", "/page/style.css"} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if w.Code != 200 || !strings.Contains(w.Header().Get("Content-Security-Policy"), "default-src 'none'") {
			t.Errorf("%s: %d %v", path, w.Code, w.Header())
		}
	}
}
