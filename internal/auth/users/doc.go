// Package users holds the secrets with which users log in to pgherd, and the credentials with which
// pgherd logs them in to the nodes.
//
// A Directory holds the Secrets of users_file, and asks a Lookup, such as AuthQuery, about all other
// users. A Secret is a password or one of the hashes that PostgreSQL stores. It caches two values: the
// SCRAM verifier, which is derived once from a password, and the client key that a SCRAM proof reveals.
// That key authenticates to nodes that have the same verifier.
//
// Lookups and passwords that a node has verified are cached separately for each database, if they can
// differ between databases; see Directory.In and Scope.
//
// The Directory also has the last known state of each user's role; see KnownRole. Everything that it learns
// about a user has one lifetime, which Forget ends.
//
// Caveats: Fetch, DeriveVerifier, Check and RunPBKDF2 block, some for seconds, so a reactor coroutine
// must call them through Task.Await. Passwords and keys are never written to disk or to the log. An
// unknown user must get the same responses as a known one; see MockSecret.
package users
