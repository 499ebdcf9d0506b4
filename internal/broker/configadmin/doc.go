// Package configadmin serves the config APIs of a node: DescribeConfigs, the broker's validation of
// AlterConfigs and IncrementalAlterConfigs, and log levels.
//
// Called by server, from any goroutine, on broker and controller listeners.
//
// Never stores a config. Valid changes go to the controller, except for log levels, which last
// only as long as the process.
//
// Unlike in Kafka, DescribeConfigs hides the credentials and queries in *.url settings.
//
// Sources: KIP-226, KIP-339, KIP-412, KIP-919.
package configadmin
