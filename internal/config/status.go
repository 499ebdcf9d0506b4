package config

import "strings"

// Status says what Ottla does with a setting.
type Status string

// The statuses of settings.tsv.
const (
	// Effective settings work as in Kafka.
	Effective Status = "effective"
	// NotApplicable settings tune a part of Kafka's implementation that Ottla does not have.
	NotApplicable Status = "n/a"
	// Unsupported settings have no effect, and the node reports them.
	Unsupported Status = "unsupported"
	// Refused settings are unsupported, and ignoring them would endanger data: they stop the start.
	Refused Status = "refused"
)

// reasons explains the statuses other than Effective, by the names that settings.tsv uses.
var reasons = map[string]string{
	"":            "not implemented",
	"relogin":     "Ottla renews Kerberos tickets in the background after a third of their lifetime, without kinit",
	"buffers":     "Ottla pools buffers across the whole process",
	"initialize":  "Ottla retries a failed initialization of share state at the next heartbeat",
	"jca":         "Ottla uses Go's cryptography, not Java security providers",
	"jmx":         "Ottla serves Prometheus metrics and has no JVM samplers",
	"linger":      "Ottla batches concurrent appends without waiting",
	"plugin":      "Ottla cannot load Java classes",
	"policy":      "Ottla cannot load Java classes, so a controller does not start with it",
	"purgatory":   "Ottla removes completed requests without a periodic purge",
	"sticky":      "the only task assignor is sticky, which assigns no warm-up tasks",
	"threads":     "Ottla has no JVM thread pools or queues between them",
	"builtin":     "the remote stores are built in and write no custom metadata",
	"interbroker": "a broker uses its inter-broker listener and identity for __remote_log_metadata",
	"ondemand":    "a broker reads __remote_log_metadata on demand and retries without a limit",
}

// parseStatus reads the last column of settings.tsv.
func parseStatus(column string) (status Status, reason string) {
	name, why, _ := strings.Cut(column, ":")
	if status = Status(name); status == Effective {
		return status, ""
	}
	return status, reasons[why]
}
