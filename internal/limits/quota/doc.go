// Package quota owns the client quotas of one node: which quota applies to a client, how much the
// client has used, and for how long it must be throttled.
//
// Called by server, broker and controller, from any goroutine. The node sets the quotas from the
// metadata image.
//
// Never delays anything itself: callers report the throttle time and mute the connection.
//
// Sources: KIP-13, KIP-55 (precedence), KIP-124 (request time), KIP-219 (throttling), KIP-599
// (controller mutations), KIP-612 (connection rate).
package quota
