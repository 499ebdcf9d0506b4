package serve

import (
	"slices"
	"strings"
)

// bitnamiRenamed are the older variables of Bitnami's image, each with the one that it overrides.
var bitnamiRenamed = [][2]string{
	{"KAFKA_LOGS_DIRS", "KAFKA_CFG_LOG_DIRS"},
	{"KAFKA_SEGMENT_BYTES", "KAFKA_CFG_LOG_SEGMENT_BYTES"},
	{"KAFKA_MAX_MESSAGE_BYTES", "KAFKA_CFG_MESSAGE_MAX_BYTES"},
	{"KAFKA_BROKER_USER", "KAFKA_CLIENT_USERS"},
	{"KAFKA_BROKER_PASSWORD", "KAFKA_CLIENT_PASSWORDS"},
	{"KAFKA_CLIENT_LISTENER", "KAFKA_CLIENT_LISTENER_NAME"},
}

// bitnamiAliased are the settings whose variable without CFG_ overrides the one with it, and also a
// renamed one.
const bitnamiAliased = `advertised.listeners auto.create.topics.enable broker.id controller.quorum.voters
default.replication.factor delete.topic.enable inter.broker.listener.name listener.security.protocol.map
listeners log.dirs log.flush.interval.messages log.flush.interval.ms log.retention.bytes log.retention.hours
log.segment.bytes message.max.bytes node.id num.io.threads num.network.threads num.partitions
num.recovery.threads.per.data.dir offsets.topic.replication.factor process.roles socket.receive.buffer.bytes
socket.request.max.bytes socket.send.buffer.bytes ssl.endpoint.identification.algorithm
transaction.state.log.min.isr transaction.state.log.replication.factor`

// resolveAliases returns the environment with each alias in place of the variable that it overrides.
func resolveAliases(environ []string) []string {
	environ = slices.Clone(environ)
	named := func(name string) func(string) bool {
		return func(kv string) bool { return strings.HasPrefix(kv, name+"=") }
	}
	for _, names := range bitnamiRenamed {
		if i := slices.IndexFunc(environ, named(names[0])); i >= 0 {
			renamed := names[1] + strings.TrimPrefix(environ[i], names[0])
			environ = append(slices.DeleteFunc(slices.Delete(environ, i, i+1), named(names[1])), renamed)
		}
	}
	for key := range strings.FieldsSeq(bitnamiAliased) {
		name := strings.ToUpper(strings.ReplaceAll(key, ".", "_"))
		if slices.ContainsFunc(environ, named("KAFKA_"+name)) {
			environ = slices.DeleteFunc(environ, named(bitnamiPrefix+name))
		}
	}
	return environ
}
