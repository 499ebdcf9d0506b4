// Package usage is the commands explain topic and explain user, which say who uses what.
//
// Called by package metadatalog, which assembles explain. It asks each broker for its traffic.Report, and adds what
// Kafka's own requests tell, so the rest of the output is there on Kafka too.
//
// Never changes anything, and never calls a topic unused: it says since when the brokers have seen no request.
package usage
