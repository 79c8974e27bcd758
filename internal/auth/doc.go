// Package auth decides who may log in. The client port, the console, the web page and wal.listen
// all use one Authenticator, so a rule means the same on each of them, and a reload reaches all
// of them at once.
//
// A port that speaks the PostgreSQL protocol calls Begin with its connection, and then
// ReadStartup and Authenticate on the returned Login. The web page calls CheckPassword and keeps
// the returned Grant. A port with a user list of its own (PCP) calls Throttle.
//
// Whatever the port and the method, attempt.checkRole applies NOLOGIN and VALID UNTIL of the user's own role. A
// session keeps the Proof of its login, with which the server can ask later whether it has been shut out.
//
// The package does no I/O of its own on an event loop: everything that can block runs through
// Conn.Await. An unknown user gets the same messages as a known user with a wrong password.
package auth
