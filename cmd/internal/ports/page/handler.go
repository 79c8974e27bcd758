package page

import (
	"context"
	"embed"
	"io/fs"
	"net/http"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/internal/auth"
)

//go:embed static
var static embed.FS

// Console runs the SQL of a user. The user "" is a visitor who has not logged in.
type Console interface {
	RunSQL(ctx context.Context, user, client, sql string, onMessage func(pgproto3.BackendMessage) error) error

	// Database returns the name of the console's database, which the HBA file is matched against.
	Database() string

	// Rights returns a description of what the user may do. It changes when the rights do.
	Rights(user string) string
}

// Handler serves the page.
type Handler struct {
	http.Handler
	console  Console
	auth     *auth.Authenticator
	log      hclog.Logger
	sessions sessions

	fleet  Fleet         // fleet is nil outside a fleet.
	member string        // member is this member's name.
	relays chan struct{} // relays has an element for each request that is being relayed.
}

// New returns a handler for / and everything under /page/.
func New(console Console, authenticator *auth.Authenticator, log hclog.Logger) *Handler {
	root, err := fs.Sub(static, "static")
	if err != nil {
		panic(err) // The directory is embedded, so this cannot happen.
	}
	h := &Handler{console: console, auth: authenticator, log: log}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", h.index)
	mux.Handle("GET /page/", http.StripPrefix("/page/", http.FileServerFS(root)))
	mux.HandleFunc("GET /page/session", h.atOwner(h.whoami))
	mux.HandleFunc("POST /page/login", h.login)
	mux.HandleFunc("POST /page/logout", h.atOwner(h.logout))
	mux.HandleFunc("POST /page/query", h.atOwner(h.query))
	h.Handler = http.NewCrossOriginProtection().Handler(withSecurityHeaders(mux))
	return h
}

// IsPageRequest reports whether a request is for the page. A request for / counts only if it accepts
// HTML, because load balancers use / for health checks.
func IsPageRequest(r *http.Request) bool {
	if r.URL.Path == "/" {
		return r.Method == http.MethodGet && strings.Contains(r.Header.Get("Accept"), "text/html")
	}
	return strings.HasPrefix(r.URL.Path, "/page/")
}

// withSecurityHeaders sets headers that let the browser load and run only the page's own files, and
// that forbid framing the page.
func withSecurityHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		header := w.Header()
		header.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "+
			"form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
		header.Set("X-Content-Type-Options", "nosniff")
		header.Set("Referrer-Policy", "no-referrer")
		header.Set("Cache-Control", "no-cache")
		next.ServeHTTP(w, r)
	})
}

func (h *Handler) index(w http.ResponseWriter, r *http.Request) {
	http.ServeFileFS(w, r, static, "static/index.html")
}
