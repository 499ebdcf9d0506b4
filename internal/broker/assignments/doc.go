// Package assignments reports to the controller which log directory holds each of a broker's
// replicas, in AssignReplicasToDirs requests.
//
// Called by replica, through the broker, when it places or moves a replica.
//
// Never chooses a directory and never moves data.
//
// Sources: KIP-858.
package assignments
