// Package kerberos owns krb5.conf, keytabs and the exchanges with KDCs: it gets a service ticket
// wherever Java's client would get one.
//
// Called by sasl, from the goroutines that renew tickets. Messages and all cryptography come from
// gokrb5. That library's own client is not used, because it cannot follow a second trust or take a
// canonical name.
//
// Never caches a ticket, and never puts a key into an error.
//
// Sources: RFC 4120, and RFC 6806 for canonical names and referrals.
package kerberos
