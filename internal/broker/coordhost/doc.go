// Package coordhost hosts the coordinators on a broker. It creates the transaction and share
// coordinators, tells all coordinators when they gain or lose a partition, and implements the
// interfaces through which they reach metadata, replicas, other brokers and the controller.
//
// Called by the coordinators from their queues, by the broker's handlers, and by its publisher.
//
// Never holds group, transaction or share state: that belongs to the coordinators.
//
// Sources: KIP-730 (producer ids), KIP-890 (verification), KIP-932 (share groups).
package coordhost
