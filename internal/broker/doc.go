// Package broker owns the broker role of a node: the handlers of client requests (Kafka's
// KafkaApis), and the publisher that applies each metadata image to the broker's parts.
//
// Called by server, from any goroutine, with one handler for each API in handle_<api>.go; and by
// the metadata loader. Start reading at broker.go, which connects the packages below this one:
//
//   - lifecycle registers the broker and sends its heartbeats
//   - channel carries requests to the active controller
//   - alterpartition and assignments report ISR changes and replica directories to the controller
//   - configadmin describes and alters configs
//   - coordhost gives the coordinators access to the broker
//   - topics and routing hold the topic rules and broker addresses that the packages above share
//
// Never changes metadata itself: it forwards such requests to the controller. A handler reads one
// image from start to finish.
//
// Sources: KIP-500, KIP-590 (forwarding).
package broker
