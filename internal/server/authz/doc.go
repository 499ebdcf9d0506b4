// Package authz owns authorization: the equivalent of Kafka's StandardAuthorizer, and the check of
// each API, which the dispatch table puts in front of the API's handler.
//
// Called by server for each request, by the loader for each image, and by handlers through
// rpc.Context.
//
// Never serves anyone but super users before the ACLs are loaded, and never changes a request: a
// check hands a copy to the handler, because a forwarded request may be sent again.
//
// Sources: KIP-11, KIP-290, KIP-430 (authorized operations), KIP-590 (forwarding), KIP-801.
package authz
