// Package authfiles reads the files with users, access rules, keys and certificates that the
// configuration names. Its errors name the configuration key.
package authfiles
