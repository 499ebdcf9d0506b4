// Package monitor shows a node to those who watch over it: whether it lives, whether it is ready, and Kafka's metrics in Prometheus' format,
// over HTTP.
//
// Called by cli and cluster, which open it beside a node whose configuration has ottla.http.listener, and by cli/backup.
//
// Never changes anything, and never counts by itself: the parts of the node do, with atomic additions, and what can be looked up is looked up
// when somebody asks.
package monitor
