package users

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/config"
)

// Scope says how a Lookup finds the users of a database. An empty field stands for the Lookup's own
// value. A secret is valid only in the scope in which it was found, because each database may have its
// own lookup function, which its owner controls.
type Scope struct {
	User, Query string
	Database    string // Database is named as on the nodes.
	Requested   bool   // Requested is set if Database is the one that the client has asked for.
}

// scopeRules are the settings that determine the Scope of each database.
type scopeRules struct {
	forAll    bool   // forAll is set if users are looked up even without a database's auth_user.
	database  string // database applies without a database's auth_dbname. It is a name, config.ClientDatabase or empty.
	databases atomic.Pointer[config.Config]
}

// SetLookup makes l the source for all users that are not in users_file. Its results are cached for ttl.
// SetLookup must be called before the first client connects.
func (d *Directory) SetLookup(l Lookup, ttl time.Duration) {
	d.lookups, d.scopes.forAll = newLookupCache(l, ttl), true
}

// ConfigureLookup is like SetLookup, but uses l only as c and the databases' settings say.
func (d *Directory) ConfigureLookup(l Lookup, c config.Auth) {
	d.SetLookup(l, c.QueryTTL)
	d.scopes.forAll = c.QueryUser != ""
	// With auth.query_user, l itself connects to the database that auth.database names. Otherwise it uses monitor.database.
	isLookupsOwn := c.QueryUser != "" && c.Database != config.ClientDatabase
	if !isLookupsOwn {
		d.scopes.database = c.Database
	}
}

// SetDatabases replaces the settings of the databases.
func (d *Directory) SetDatabases(all map[string]config.Database) {
	d.scopes.databases.Store(&config.Config{Databases: all})
}

// In returns the Directory for the clients that ask for a database.
func (d *Directory) In(database string) *Directory {
	return &Directory{store: d.store, database: database}
}

// lookupKey returns the key of a user's lookup. ok is false if the user is not looked up.
func (d *Directory) lookupKey(user string) (key lookupKey, ok bool) {
	if _, listed := d.Listed(user); listed || d.lookups == nil {
		return lookupKey{user: user}, false
	}
	scope, ok := d.scopes.scopeOf(d.database)
	return lookupKey{scope, user}, ok
}

// scopeOf returns the scope for the database that a client asks for. ok is false if its users are not
// looked up.
func (r *scopeRules) scopeOf(database string) (s Scope, ok bool) {
	c := r.databases.Load()
	if database == "" || c == nil {
		return Scope{}, r.forAll
	}
	d := c.Scope(database, "").Database
	s = Scope{User: d.AuthUser, Query: d.AuthQuery, Database: cmp.Or(d.AuthDBName, r.database)}
	if s.Database == config.ClientDatabase {
		s.Database, s.Requested = cmp.Or(d.DBName, database), true
	}
	return s, r.forAll || s.User != ""
}
