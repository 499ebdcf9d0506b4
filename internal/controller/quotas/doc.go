// Package quotas owns the client quotas in the metadata log, and validates requests that change
// them (KIP-546).
//
// Called by controller, on its queue.
//
// Never meters or throttles a client: package quota does, on every node.
package quotas
