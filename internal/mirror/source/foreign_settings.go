package source

import (
	"math"
	"strconv"
	"strings"
)

// centuryMs stands for "never" in a duration that has no value for it. math.MaxInt64 would overflow
// when a broker adds it to a timestamp.
const centuryMs = "3153600000000"

// toKafkaSettings replaces the values of a topic's settings that another implementation of the
// protocol reports and Kafka refuses. It changes no value that is valid in Kafka.
func toKafkaSettings(values map[string]string) {
	keepsAll := strings.EqualFold(values["cleanup.policy"], "none")
	for key, value := range values {
		n, err := strconv.ParseInt(value, 10, 64)
		isNegative := err == nil && n < 0
		switch key {
		case "cleanup.policy":
			if values[key] = strings.ToLower(value); keepsAll {
				values[key] = "delete"
			}
		case "retention.ms", "retention.bytes":
			if keepsAll || key == "retention.ms" && isNegative {
				values[key] = "-1"
			}
		case "compression.type": // Redpanda keeps the producer's compression whatever this says
			if values[key] = strings.ToLower(value); values[key] == "none" {
				values[key] = "producer"
			}
		case "delete.retention.ms", "max.compaction.lag.ms", "segment.ms": // Redpanda's "disabled"
			if isNegative {
				values[key] = centuryMs
			}
		case "min.cleanable.dirty.ratio":
			if isNegative {
				values[key] = "0"
			}
		case "max.message.bytes", "segment.bytes":
			if err == nil && n > math.MaxInt32 {
				values[key] = strconv.Itoa(math.MaxInt32)
			}
		}
	}
}
