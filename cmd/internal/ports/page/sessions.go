package page

import (
	"crypto/rand"
	"net/http"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/auth"
)

const (
	cookieName      = "pgherd"
	sessionLifetime = 12 * time.Hour
	// maxPerUser limits a user's logins. One more ends that user's oldest login, never another user's.
	maxPerUser  = 100
	maxSessions = 10000
)

// session is a login from one browser.
type session struct {
	grant   *auth.Grant
	rights  string // rights is Console.Rights at the time of the login.
	expires time.Time
}

// sessions finds a login by the secret in the browser's cookie.
type sessions struct {
	prefix   string // prefix begins each secret; see relay.go.
	mu       sync.Mutex
	bySecret map[string]session
}

// add creates a session and returns the secret for its cookie. ok is false if there are too many
// sessions.
func (s *sessions) add(grant *auth.Grant, rights string) (secret string, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, own, oldest := time.Now(), 0, ""
	for key, other := range s.bySecret {
		switch {
		case now.After(other.expires):
			delete(s.bySecret, key)
		case other.grant.User() == grant.User():
			own++
			if oldest == "" || other.expires.Before(s.bySecret[oldest].expires) {
				oldest = key
			}
		}
	}
	if own >= maxPerUser || len(s.bySecret) >= maxSessions {
		delete(s.bySecret, oldest)
	}
	if len(s.bySecret) >= maxSessions {
		return "", false
	}
	if s.bySecret == nil {
		s.bySecret = map[string]session{}
	}
	secret = s.prefix + rand.Text()
	s.bySecret[secret] = session{grant, rights, now.Add(sessionLifetime)}
	return secret, true
}

func (s *sessions) find(r *http.Request) (session, bool) {
	cookie, err := r.Cookie(cookieName)
	if err != nil {
		return session{}, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.bySecret[cookie.Value]
	return found, time.Now().Before(found.expires)
}

func (s *sessions) end(r *http.Request) {
	if cookie, err := r.Cookie(cookieName); err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.bySecret, cookie.Value)
	}
}
