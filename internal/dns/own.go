package dns

import (
	"context"
	"net"
	"slices"
	"time"
)

// IsOwnAddress reports whether ip belongs to an interface of this host.
func IsOwnAddress(ip net.IP) bool {
	all, _ := net.InterfaceAddrs() // After an error, only the loopback addresses are known.
	return ip.IsLoopback() || slices.ContainsFunc(all, func(a net.Addr) bool {
		own, ok := a.(*net.IPNet)
		return ok && own.IP.Equal(ip)
	})
}

// IsOwnHost reports whether a name or an address is known to lead to this host.
func IsOwnHost(host string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	found, err := net.DefaultResolver.LookupIP(ctx, "ip", host)
	return err == nil && slices.ContainsFunc(found, IsOwnAddress)
}
