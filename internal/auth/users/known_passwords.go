package users

import "slices"

// Operators set a role's password again after a switchover. Its SCRAM secret then has a new salt, which the key from a
// client's earlier login does not fit. If pgherd knows the password itself, it can tell that nothing has changed, and can
// still log in to the nodes.
//
// The nodes remain the authority: a known password counts only while it matches the secret that was looked up. The files
// and the role may therefore change in either order.

// PasswordSource returns the passwords that a user may have. It may block.
type PasswordSource func(user string) []string

// SetKnownPasswords makes the lookups consult a source. It must be called after SetLookup, and before the first client
// connects.
func (d *Directory) SetKnownPasswords(source PasswordSource) { d.lookups.known = source }

// toSecret converts the result of a lookup. It returns before, which may be nil, if nothing has changed, because before may
// hold a remembered key. It blocks.
func (l *lookupCache) toSecret(user string, found LookupResult, before *Secret) *Secret {
	s := newSecret(found.Secret)
	if s == nil {
		return nil
	}
	s.NoLogin, s.formerDigests = found.NoLogin, l.inherited[s.textDigest()]
	if s.Equal(before) {
		s.formerDigests = before.formerDigests
		if before.password != "" && before.NoLogin == s.NoLogin {
			return before
		}
	}
	if s.kind == SCRAM && l.known != nil {
		s.findPassword(user, l.known(user), before)
	}
	if s.isSame(before) {
		return before
	}
	return s
}

// findPassword looks for the password of a new secret among the candidates. If before has the same password, the sessions
// that have logged in with before stay valid.
func (s *Secret) findPassword(user string, candidates []string, before *Secret) {
	if before != nil && before.password != "" {
		candidates = append(candidates, before.password) // The file may already have the next one.
	}
	i := slices.IndexFunc(candidates, func(password string) bool { return s.Check(user, password) })
	if i < 0 {
		return
	}
	s.password = candidates[i]
	if before == nil || !before.Check(user, s.password) {
		return
	}
	s.formerDigests = before.formerDigests
	if len(s.formerDigests) == 0 || before.password == "" { // Otherwise no session has the digest of its text.
		s.formerDigests = before.Digests()
	}
}

func (s *Secret) isSame(other *Secret) bool {
	return s.Equal(other) && s.NoLogin == other.NoLogin && s.password == other.password
}
