package ports

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/admin"
	"github.com/pgherd/pgherd/cmd/internal/app/authfiles"
	"github.com/pgherd/pgherd/cmd/internal/ports/health"
	"github.com/pgherd/pgherd/cmd/internal/ports/metrics"
	"github.com/pgherd/pgherd/cmd/internal/ports/page"
	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/listener"
	"github.com/pgherd/pgherd/server"
)

// connKey is the key of a request's connection in its context.
type connKey struct{}

// OpenHTTP binds http.listen, which must be set. The port serves HTTPS if tlsCerts.HTTP is set.
func OpenHTTP(c config.HTTP, handler http.Handler, tlsCerts authfiles.Certificates, listen ListenFunc, log hclog.Logger) (Set, error) {
	p, err := open("http", c.Listen, listen, log)
	if err != nil {
		return nil, err
	}
	var l net.Listener = p.listener
	if tlsCerts.HTTP != nil {
		l = newTLSListener(l, tlsCerts.HTTP, tlsCerts.Clients)
	}
	httpServer := &http.Server{Handler: handler, MaxHeaderBytes: 16 << 10,
		ReadTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second, IdleTimeout: 2 * time.Minute,
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, conn)
		},
		ErrorLog: log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug})}
	p.server, p.serve = httpServer, func() {
		log.Info("listening for HTTP", "address", l.Addr().String())
		if err := httpServer.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			log.Error("HTTP server stopped unexpectedly", "error", err)
		}
	}
	return Set{p}, nil
}

// newTLSListener wraps l in TLS and looks for a renewed certificate at each connection. A client
// certificate is optional, and is verified as on the client port. clients may be nil.
func newTLSListener(l net.Listener, own *certs.Store, clients *certs.ClientTLS) net.Listener {
	load := func(*tls.ClientHelloInfo) (*tls.Config, error) {
		own.Refresh(time.Now())
		tlsConfig := &tls.Config{Certificates: own.Certificates(), NextProtos: []string{"http/1.1"}, SessionTicketsDisabled: true}
		if clients != nil {
			if shared := clients.Config(); shared.ClientCAs != nil {
				tlsConfig.ClientAuth, tlsConfig.ClientCAs, tlsConfig.VerifyConnection = tls.VerifyClientCertIfGiven, shared.ClientCAs, shared.VerifyConnection
			}
		}
		return tlsConfig, nil
	}
	return tls.NewListener(l, &tls.Config{GetConfigForClient: load})
}

// Cluster holds what the HTTP port shows of one PostgreSQL cluster.
type Cluster struct {
	Name     string
	Console  *admin.Console
	Server   *server.Server
	Topology *cluster.Topology
}

// HTTPHandler serves the metrics, the health checks and the web page. clusters begins with the default
// cluster. database returns the current name of the console's database. fleet may be nil.
func HTTPHandler(clusters []Cluster, authenticator *auth.Authenticator, database func() string, fleet page.Fleet,
	log hclog.Logger) http.Handler {
	errorLog := log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn})
	mux := http.NewServeMux()
	var measured []metrics.Cluster
	var checked []health.Cluster
	for _, c := range clusters {
		measured = append(measured, metrics.Cluster{Name: c.Name, Views: c.Console, Latencies: c.Server})
		checked = append(checked, health.Cluster{Name: c.Name, Topology: c.Topology})
	}
	console := clusters[0].Console
	mux.Handle("GET /metrics", metrics.Handler(measured, errorLog))
	mux.Handle("GET /metrics/pgbouncer", metrics.PgBouncerHandler(admin.AllClusters{Console: console}, errorLog))
	health.Handle(mux, checked, clusters[0].Server)
	browsers := page.New(pageConsole{console, database}, authenticator, log)
	if fleet != nil {
		browsers.JoinFleet(fleet)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if page.IsPageRequest(r) {
			browsers.ServeHTTP(w, r)
		} else {
			mux.ServeHTTP(w, r)
		}
	})
}

// pageConsole adapts the admin console for the web page.
type pageConsole struct {
	console  *admin.Console
	database func() string
}

// RunSQL keeps an administrator's connection open when the port is full, because closing it would
// cancel the command.
func (c pageConsole) RunSQL(ctx context.Context, user, client, text string,
	say func(pgproto3.BackendMessage) error) error {
	if conn, direct := ctx.Value(connKey{}).(net.Conn); direct && c.console.IsAdmin(user) {
		defer listener.Protect(conn)()
	}
	return c.console.RunSQL(ctx, admin.Caller{User: user, Client: client}, false, text, say)
}

func (c pageConsole) Database() string          { return c.database() }
func (c pageConsole) Rights(user string) string { return c.console.Rights(user) }

// CheckReady asks the pgherd on this host through http.listen whether it can serve clients, and prints
// "ready" if so.
func CheckReady(ctx context.Context, c config.HTTP, out io.Writer) error {
	if c.Listen == "" {
		return errors.New(`cannot check readiness: http.listen is not set (a common value is ":9187")`)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, readyURL(c), nil)
	if err != nil {
		return err
	}
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}} //nolint:gosec // The certificate is for a host name, but this connects to the local host.
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, 1000))
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("not ready: %s: %s", response.Status, strings.TrimSpace(string(body)))
	}
	fmt.Fprintln(out, "ready")
	return err
}

// readyURL returns the URL of the readiness check of a pgherd on this host.
func readyURL(c config.HTTP) string {
	host, port, _ := net.SplitHostPort(c.Listen) // Package config has validated the address.
	switch host {
	case "", "0.0.0.0":
		host = "127.0.0.1"
	case "::":
		host = "::1"
	}
	scheme := "http"
	if c.CertFile != "" {
		scheme = "https"
	}
	return scheme + "://" + net.JoinHostPort(host, port) + "/readyz"
}
