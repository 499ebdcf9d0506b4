// Package config owns the settings of a node: what each key of Kafka 4.4.0 is called, which values
// it takes, what it defaults to, and how a server.properties file, KAFKA_* variables and overrides
// become typed values.
//
// Called by cli and node at start-up, by controller (validation of altered settings), by broker
// (DescribeConfigs, effective topic settings).
//
// Never reads a file or the environment except for config providers: callers hand in bytes and
// pairs. Cores get typed values and never the map of strings.
//
// # Dynamic settings
//
// Read dynamic settings through Layers, never from the raw map. A controller can store a value that
// does not parse, and such a retention must not become 0.
//
// Layers reads no file. Package node asks the config providers and loads key stores in background jobs,
// and retries with backoff, so a hung file never stalls the metadata loader. A starting broker waits
// for the first attempt: with only its file's settings, it could admit a retired CA or delete retained
// records. A controller listener serves with the file's stores until the node has loaded the metadata
// log.
//
// # Environment variables
//
// A line break without a backslash stays in the value of a KAFKA_* variable, where Kafka's image ends the
// value. In super.users and in mapping rules, such a line break is an error.
//
// Sources: the settings of Apache Kafka 4.4.0 (settings.tsv), java.util.Properties for the file format,
// KIP-226 (dynamic settings), KIP-631 (process.roles and the quorum).
package config
