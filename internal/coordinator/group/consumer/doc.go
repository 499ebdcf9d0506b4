// Package consumer is the consumer group protocol: subscriptions by name and by regular expression,
// the choice of the assignor, and members that still speak the classic protocol (classic.go).
//
// Called by group, on the queue of the group's shard; group holds back each response until what was
// written is committed. Epochs, sessions and reconciliation are in membership.
//
// Never responds to a client itself.
//
// Sources: KIP-848, KIP-1082 (member ids from the client), KIP-1099 (member type), KIP-1101 (metadata hash).
package consumer
