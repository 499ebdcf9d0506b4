// Package sasl owns the SASL mechanisms, both sides of each, and their configuration by Kafka's
// settings and class names.
//
// Called by security for a node, and by the tools. The messages travel through server and rpc.
//
// Never implements cryptography, and never puts a password or a token into an error.
//
// Sources: RFC 4616 (PLAIN), RFC 5802 and KIP-84 (SCRAM), KIP-48 (delegation tokens), RFC 7628
// (OAUTHBEARER), RFC 4752 and RFC 4121 (GSSAPI), and the messages of Amazon's aws-msk-iam-auth.
package sasl
