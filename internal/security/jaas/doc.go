// Package jaas parses Java login configurations: the value of sasl.jaas.config, and the file that
// java.security.auth.login.config names.
//
// Called by security and by the tools.
//
// Never quotes its input in an error, because the input holds passwords.
//
// Sources: javax.security.auth.login.Configuration, KIP-85.
package jaas
