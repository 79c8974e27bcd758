package health

import (
	"context"
	"net"
	"strings"
	"sync"
	"time"
)

const (
	resolveInterval = 10 * time.Second
	resolveTimeout  = time.Second
)

// resolver caches the addresses of the nodes' host names. The zero value is ready for use.
type resolver struct {
	mu    sync.Mutex // mu guards known.
	known map[string]resolved
}

type resolved struct {
	addresses []net.IP
	at        time.Time
}

// addresses returns the most recently resolved addresses of a host. ok is false if the name has never
// been resolved.
func (r *resolver) addresses(ctx context.Context, host string) (all []net.IP, ok bool) {
	if strings.HasPrefix(host, "/") { // A socket directory has no address.
		return nil, true
	}
	r.mu.Lock()
	last := r.known[host]
	r.mu.Unlock()
	if time.Since(last.at) > resolveInterval || last.addresses == nil {
		ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
		defer cancel()
		if found, err := net.DefaultResolver.LookupIP(ctx, "ip", host); err == nil {
			last.addresses = found
		}
		last.at = time.Now()
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.known == nil {
			r.known = map[string]resolved{}
		}
		r.known[host] = last
	}
	return last.addresses, last.addresses != nil
}
