package config

import "regexp"

// WAL configures the WAL store, in which pgherd keeps a copy of the primary's WAL and from which it
// serves standbys. An empty Dir disables the store.
type WAL struct {
	Dir string `yaml:"dir"` // Dir is an absolute path.
	// Name is the application_name of the store's WAL receiver, as used in synchronous_standby_names.
	Name string `yaml:"name"`
	// Slot is the name of a replication slot on the primary; "" means no slot.
	Slot string `yaml:"slot"`
	// Synchronous makes commits wait until the store has flushed their WAL.
	Synchronous bool `yaml:"synchronous"`
	// Listen is the host:port from which standbys and other clients stream WAL; "" disables the port.
	Listen string `yaml:"listen"`
	// Users may stream from the store, in addition to the monitor account.
	Users []string `yaml:"users" is:"reload"`
	// KeepSize is how much WAL the store retains; 0 retains all of it.
	KeepSize Size `yaml:"keep_size"`
	// MaxSlotKeepSize is how much WAL replication slots may retain beyond KeepSize; 0 means no limit.
	MaxSlotKeepSize Size `yaml:"max_slot_keep_size"`
}

var slotName = regexp.MustCompile(`^[a-z0-9_]{0,63}$`)

func (v validator) checkWAL(w WAL, fleet bool) {
	v.checkAbsolute("wal.dir", w.Dir)
	v.checkNotEmpty("wal.name", w.Name)
	if !slotName.MatchString(w.Slot) {
		v.failf("wal.slot", "expected a replication slot name of at most 63 lower-case letters, digits and underscores, found %q", w.Slot)
	}
	v.checkUserList("wal.users", w.Users)
	if w.Listen != "" {
		v.checkHostPort("wal.listen", w.Listen, "9997")
	}
	if w.Synchronous && w.Dir != "" && w.Listen == "" {
		v.failf("wal.synchronous", "requires wal.listen, because after a failover the WAL store may have the only copy of "+
			"acknowledged commits")
	}
	if w.Dir == "" && (w.Listen != "" || (w.Synchronous && !fleet)) { // In a fleet, other members may have the WAL store.
		v.failf("wal.dir", "missing; specify the directory of the WAL store, such as /var/lib/pgherd/wal")
	}
}
