// Package oauth owns the tokens of SASL/OAUTHBEARER: it validates them against a JSON Web Key Set,
// by the rules of Kafka's validator or of Strimzi's, and retrieves them from a token endpoint.
//
// Called by security/sasl.
//
// Never accepts an unsigned or symmetrically signed token when a key set is configured, and never
// puts a token or a client secret into an error.
//
// Sources: KIP-255, KIP-768, RFC 6749 (client credentials), RFC 7519, RFC 7523 (assertions).
package oauth
