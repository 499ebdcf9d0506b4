// Package credentials owns the SCRAM credentials and the delegation tokens in the metadata log, and
// validates requests that change them.
//
// Called by controller, on its queue. Brokers call TokenHMAC and NodeLogin.Refuse.
//
// Never authenticates a connection, and never writes a password or an HMAC to the metadata log or
// to a log message.
//
// Sources: RFC 5802 and KIP-554 (SCRAM), KIP-48, KIP-373 and KIP-900 (delegation tokens).
package credentials
