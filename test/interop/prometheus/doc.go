// Package prometheus has a real Prometheus, which must be on the PATH, scrape a loaded cluster, and
// evaluates the dashboard and the alert rules of the directory monitoring. It also compares metrics
// with those that the JMX exporter reads from Kafka.
package prometheus
