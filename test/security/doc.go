// Package security tests TLS, SASL and ACLs on real servers, with franz-go and Ottla's tools.
// With the build tag interop it adds Kafka's clients and nodes, kcat, keytool, openssl and a KDC.
package security
