package cluster

// Account is a database and a user, named as on the nodes.
type Account struct{ Database, User string }

// AccountState is the state of an account on the primary. The zero value means that it is unknown.
type AccountState struct {
	// Fingerprint changes whenever a new connection may differ from those that are open: in its privileges, in
	// its settings, or as another role of the same name.
	Fingerprint string
	// Admission changes with the role's password and its validity, with each reload of pg_hba.conf, and sometimes without
	// a reason. The connections that are open stay good.
	Admission string

	// RoleClosed and DatabaseClosed are set if CONNECTION LIMIT 0 applies to the account.
	RoleClosed, DatabaseClosed bool

	NoRole, NoDatabase bool // NoRole and NoDatabase are set if the role or the database does not exist.
}

// Unknown reports whether the primary has not said anything about the account.
func (s AccountState) Unknown() bool { return s.Fingerprint == "" }
