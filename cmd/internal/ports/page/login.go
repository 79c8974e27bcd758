package page

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"strings"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/auth/hba"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/sqlstate"
)

// userOf returns the user that a request is logged in as, or "". A login ends as soon as the user's
// password or rights have changed, or the authenticator would refuse it now.
func (h *Handler) userOf(r *http.Request) string {
	s, found := h.sessions.find(r)
	if !found {
		return ""
	}
	if user := s.grant.User(); s.rights == h.console.Rights(user) && s.grant.Valid(r.Context(), peerOf(r)) {
		return user
	}
	h.sessions.end(r)
	return ""
}

func peerOf(r *http.Request) auth.Peer {
	peer := auth.PeerAt(r.RemoteAddr)
	peer.TLS = r.TLS
	return peer
}

// whoami tells the page who is logged in. The page uses the rights only to hide what the console would refuse.
func (h *Handler) whoami(w http.ResponseWriter, r *http.Request) {
	user := h.userOf(r)
	writeJSON(w, http.StatusOK, map[string]any{"user": user, "rights": h.console.Rights(user), "member": h.member,
		"trusted": h.auth.Policy().Auth == config.AuthTrust})
}

func (h *Handler) login(w http.ResponseWriter, r *http.Request) {
	var given struct {
		User     string `json:"User"`
		Password string `json:"Password"`
	}
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&given); err != nil || given.User == "" {
		writeError(w, http.StatusBadRequest, "a user name is required")
		return
	}
	grant, err := h.auth.CheckPassword(r.Context(), peerOf(r), auth.Request{User: given.User, Database: h.console.Database(), Console: true}, given.Password)
	if err != nil {
		refuseLogin(w, err)
		return
	}
	if grant.Method() == hba.Trust && !addressedByIP(r) {
		writeError(w, http.StatusForbidden, "to log in without a password, open the page by its IP address")
		return
	}
	secret, ok := h.sessions.add(grant, h.console.Rights(given.User))
	if !ok {
		writeError(w, http.StatusServiceUnavailable, "too many users are logged in to the page")
		return
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName, Value: secret, Path: "/", HttpOnly: true, Secure: r.TLS != nil,
		SameSite: http.SameSiteStrictMode, MaxAge: int(sessionLifetime.Seconds())})
	writeJSON(w, http.StatusOK, map[string]any{"user": given.User})
}

func refuseLogin(w http.ResponseWriter, err error) {
	refusal, refused := errors.AsType[*auth.Refusal](err)
	if !refused {
		return // The browser has disconnected.
	}
	status, e := http.StatusForbidden, refusal.Response
	message := strings.TrimSuffix(e.Message+". "+e.Hint, ". ")
	switch e.Code {
	case sqlstate.InvalidPassword:
		status, message = http.StatusUnauthorized, "wrong user name or password"
	case sqlstate.TooManyConnections:
		status = http.StatusTooManyRequests
	case sqlstate.CannotConnectNow:
		status = http.StatusServiceUnavailable
	}
	writeError(w, status, message)
}

// addressedByIP reports whether the request's Host is an IP address or localhost. This protects against
// DNS rebinding, by which any web site can make its own name resolve to this host.
func addressedByIP(r *http.Request) bool {
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = r.Host
	}
	return host == "localhost" || net.ParseIP(host) != nil
}

func (h *Handler) logout(w http.ResponseWriter, r *http.Request) {
	h.sessions.end(r)
	http.SetCookie(w, &http.Cookie{Name: cookieName, Path: "/", MaxAge: -1})
	writeJSON(w, http.StatusOK, map[string]any{"user": ""})
}

func writeJSON(w http.ResponseWriter, status int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(value)
}

func writeError(w http.ResponseWriter, status int, message string) {
	writeJSON(w, status, map[string]string{"error": message})
}
