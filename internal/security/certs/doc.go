// Package certs owns TLS as Kafka configures it: key and trust stores in Java's formats, protocols
// and cipher suites by Java's names, peer verification, and the principal of a certificate.
//
// Called by security for the listeners of a node, and by the tools.
//
// Never implements cryptography, and never puts a password or a key into an error.
//
// Sources: KIP-226 (reloading), KIP-371 (principal mapping), KIP-651 (PEM), KIP-978 (DN and SAN changes).
package certs
