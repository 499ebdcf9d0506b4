// Package prometheus has a real Prometheus, which must be on the PATH, scrape a loaded cluster, and
// evaluates the dashboard and the alert rules of the directory monitoring.
package prometheus
