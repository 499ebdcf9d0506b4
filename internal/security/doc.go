// Package security owns the TLS and SASL configuration of a node: one Endpoint for each listener
// that it serves or connects to, kept current when settings change.
//
// Called by node, which builds it, and by server and rpc for each new connection.
//
// Never falls back to weaker security: a setting that it cannot honour, such as a Java class, is an
// error that names the setting.
//
// Unlike in Kafka, a DENY is enforced if its host is ::1, has leading zeros, or is a list. And a login
// whose OAuth token has an unknown key id waits for one reload of the JWKS, where Kafka refuses it.
//
// Sources: KIP-103 (listener prefixes), KIP-226 (dynamic updates), KIP-368 (re-authentication),
// KIP-684 (client certificates on SASL_SSL).
package security
