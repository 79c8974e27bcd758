package users

import (
	"context"
	"time"
)

// The console is needed most while no node can be asked for a password. What the nodes last said then applies, however
// old it is, unless the role has been seen to change since. A node that is out of service is never asked, because it may
// still have a role that was closed long ago.

// LastKnownSecret returns the result of a user's last successful lookup, or nil if that may no longer admit the user.
func (d *Directory) LastKnownSecret(user string) *Secret {
	key, ok := d.lookupKey(user)
	if !ok || d.roles.copyOf(user).isDropped() {
		return nil
	}
	d.lookups.mu.Lock()
	defer d.lookups.mu.Unlock()
	switch a := d.lookups.entries[key]; {
	case a == nil || a.outdated:
		return nil
	case a.pending():
		return a.previous
	default:
		return a.secret
	}
}

// IsLastVerified is the equivalent of LastKnownSecret for pass-through authentication.
func (d *Directory) IsLastVerified(user, password string) bool {
	a := d.roles.copyOf(user)
	return !a.isDropped() && !a.state().Expired(time.Now()) && d.VerifiedSince(user, password, time.Time{})
}

// KeepSecretKnown looks up the secret of an existing role unless it is cached, or only a standby could tell. It blocks.
func (d *Directory) KeepSecretKnown(ctx context.Context, user string) error {
	a := d.roles.copyOf(user)
	if _, known := d.FindCached(user); known || !a.role.Exists || a.sawStandby {
		return nil
	}
	_, err := d.Refresh(ctx, user)
	return err
}

// copyOf returns a copy of a user's account, or an empty one.
func (t *roleTable) copyOf(user string) *account {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a := t.accounts[user]; a != nil {
		return new(*a)
	}
	return &account{}
}

// isDropped reports whether the primary, or a standby after it, has been seen without a role that once existed.
func (a *account) isDropped() bool {
	return a.existed && (!a.role.Exists || (a.sawStandby && !a.onStandby.Exists))
}
