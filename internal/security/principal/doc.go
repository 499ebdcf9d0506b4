// Package principal owns the rules that turn the name in a certificate or a Kerberos ticket into a
// user name: ssl.principal.mapping.rules and sasl.kerberos.principal.to.local.rules.
//
// Called by security and its mechanisms.
//
// Never guesses: a pattern that it cannot match exactly as Java does is an error, and a name that
// no rule matches fails authentication.
//
// Sources: KIP-309, KIP-371.
package principal
