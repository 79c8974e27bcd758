package wiring

import (
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/text"
)

// Fleet extracts the settings that package fleet needs and reads the fleet's secret.
func Fleet(cfg *config.Config) (fleet.Config, error) {
	secret, err := fleetSecret(cfg.Fleet)
	return fleet.Config{Name: cfg.Fleet.Name, Members: cfg.Fleet.Members, Listen: cfg.Fleet.Listen, Secret: secret,
		Dir: filepath.Join(cfg.StateDir, "fleet"), Lease: cfg.Fleet.Lease}, err
}

// minSecretLength is the minimum length of the fleet's secret, in characters. The secret is the only
// authentication between members.
const minSecretLength = 16

// fleetSecret reads fleet.secret_file.
func fleetSecret(f config.Fleet) (string, error) {
	data, err := text.Read(f.SecretFile)
	secret := strings.TrimSpace(string(data))
	if err == nil && len(secret) < minSecretLength {
		err = fmt.Errorf("%s has fewer than %d characters; generate a secret with: openssl rand -base64 32", f.SecretFile, minSecretLength)
	}
	if err != nil {
		return "", fmt.Errorf("fleet.secret_file: %w", err)
	}
	return secret, nil
}

// MemberHost returns the host name at which the other members reach this member.
func MemberHost(f config.Fleet) string {
	host, _, _ := net.SplitHostPort(f.Members[f.Name]) // Package config has validated the address.
	return host
}

// VirtualIP returns the configured virtual IP, or nil if there is none.
func VirtualIP(f config.Fleet) fleet.Address {
	address, err := netip.ParsePrefix(f.VirtualIP) // Package config has validated the address if it is set.
	if err != nil {
		return nil
	}
	return fleet.VirtualIP{Address: address, Link: f.Interface}
}

// VirtualIPProblem describes why the virtual IP could not be held.
func VirtualIPProblem(cause string) report.Finding {
	return report.Finding{Problem: "could not hold the virtual IP: " + cause, Hint: "grant pgherd the required capabilities, " +
		"or correct fleet.virtual_ip and fleet.interface"}
}
