package page

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"
)

// A login lives on the fleet member that has made it, and its cookie names that member. The others relay the browser's
// requests there. The page therefore shows the figures of one member, whichever a load balancer picks, and a logout or
// a new password ends the login everywhere.

// Fleet carries requests between members.
type Fleet interface {
	ServePage(*Handler) (name string) // ServePage sets the handler of relayed requests, and names this member.
	// RelayPage makes a member call ServeRelayed.
	RelayPage(ctx context.Context, member string, r Request, part func(string)) error
}

// Request is a browser's request as members exchange it.
type Request struct {
	Method      string `json:"Method"`
	Path        string `json:"Path"`
	Cookie      string `json:"Cookie"`
	Body        []byte `json:"Body,omitempty"`
	From        string `json:"From"` // From is the browser's address.
	TLS         bool   `json:"TLS,omitempty"`
	Certificate []byte `json:"Certificate,omitempty"` // Certificate is the browser's, if TLS has verified one.
}

// responseHead is the first part of a relayed response, in JSON. The other parts are its body.
type responseHead struct {
	Status int         `json:"Status"`
	Header http.Header `json:"Header"`
}

// maxRelays limits the requests that are being relayed, because anybody can send a cookie.
const maxRelays = 64

// JoinFleet makes the logins valid on all members. It must be called before the first request.
func (h *Handler) JoinFleet(f Fleet) {
	h.fleet, h.relays = f, make(chan struct{}, maxRelays)
	h.member = f.ServePage(h)
	h.sessions.prefix = hex.EncodeToString([]byte(h.member)) + "."
}

// otherOwner returns the other member that has the request's login, or "".
func (h *Handler) otherOwner(r *http.Request) (member, secret string) {
	cookie, err := r.Cookie(cookieName)
	if err != nil || h.fleet == nil {
		return "", ""
	}
	encoded, _, found := strings.Cut(cookie.Value, ".")
	if name, err := hex.DecodeString(encoded); found && err == nil && string(name) != h.member {
		return string(name), cookie.Value
	}
	return "", ""
}

// atOwner serves a request on the member that has its login. If that member is gone, so is the login.
func (h *Handler) atOwner(serve http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		owner, secret := h.otherOwner(r)
		if owner == "" {
			serve(w, r)
			return
		}
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxQuery))
		if err != nil {
			writeError(w, http.StatusRequestEntityTooLarge, "the query is too long")
			return
		}
		request := Request{Method: r.Method, Path: r.URL.Path, Cookie: secret, Body: body, From: r.RemoteAddr}
		request.TLS = r.TLS != nil
		if request.TLS && len(r.TLS.VerifiedChains) > 0 {
			request.Certificate = r.TLS.VerifiedChains[0][0].Raw
		}
		if !h.relay(r.Context(), w, owner, request) {
			r.Body = io.NopCloser(bytes.NewReader(body))
			serve(w, r)
		}
	}
}

// relay passes on a member's response, and reports whether there was one.
func (h *Handler) relay(ctx context.Context, w http.ResponseWriter, member string, r Request) (answered bool) {
	select {
	case h.relays <- struct{}{}:
		defer func() { <-h.relays }()
	case <-ctx.Done():
		return false
	}
	controller := http.NewResponseController(w)
	err := h.fleet.RelayPage(ctx, member, r, func(part string) { // A failed write ends ctx.
		_ = controller.SetWriteDeadline(time.Now().Add(writeTimeout))
		if answered {
			_, _ = io.WriteString(w, part)
			_ = controller.Flush()
			return
		}
		head := responseHead{Status: http.StatusBadGateway, Header: w.Header()}
		_ = json.Unmarshal([]byte(part), &head)
		w.WriteHeader(head.Status)
		answered = true
	})
	if err != nil && answered {
		panic(http.ErrAbortHandler) // The browser must not take a part of the response for the whole.
	}
	return answered
}

// ServeRelayed answers a request that has reached another member. h may be nil.
func (h *Handler) ServeRelayed(ctx context.Context, relayed Request, part func(string)) error {
	if h == nil {
		return errors.New("the member has no web page")
	}
	r, err := http.NewRequestWithContext(ctx, relayed.Method, relayed.Path, bytes.NewReader(relayed.Body))
	if err != nil {
		return err
	}
	r.RemoteAddr = relayed.From
	r.AddCookie(&http.Cookie{Name: cookieName, Value: relayed.Cookie})
	if relayed.TLS {
		r.TLS = &tls.ConnectionState{}
		if cert, err := x509.ParseCertificate(relayed.Certificate); err == nil {
			r.TLS.VerifiedChains = [][]*x509.Certificate{{cert}}
		}
	}
	w := &relayedResponse{head: responseHead{http.StatusOK, http.Header{}}, part: part}
	h.ServeHTTP(w, r)
	w.Flush()
	return nil
}

// relayedResponse is a ResponseWriter that sends whole lines of JSON as parts.
type relayedResponse struct {
	head  responseHead
	begun bool
	body  strings.Builder
	part  func(string)
}

const maxPart = 32 << 10

func (w *relayedResponse) Header() http.Header    { return w.head.Header }
func (w *relayedResponse) WriteHeader(status int) { w.head.Status = status }

func (w *relayedResponse) Write(b []byte) (int, error) {
	w.body.Write(b)
	if w.body.Len() >= maxPart {
		w.Flush()
	}
	return len(b), nil
}

func (w *relayedResponse) Flush() {
	if !w.begun {
		head, _ := json.Marshal(w.head) // It has only numbers and strings.
		w.part(string(head))
		w.begun = true
	}
	w.part(w.body.String())
	w.body.Reset()
}
