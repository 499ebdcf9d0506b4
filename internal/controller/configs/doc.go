// Package configs owns the dynamic settings of topics, brokers, groups and client metrics
// subscriptions. It validates changes to them and resolves a topic's effective settings.
//
// Called by controller and replication, on the controller's queue.
//
// Never defines a setting: package config does. Never applies one: each node does that when it
// replays the record.
//
// Sources: KIP-226 (dynamic broker settings), KIP-339 (incremental changes), KIP-966
// (min.insync.replicas and the ELR).
package configs
