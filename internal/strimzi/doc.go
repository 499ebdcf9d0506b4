// Package strimzi owns what the Strimzi operator expects of a Kafka image: the mounted
// configuration, the config providers for Kubernetes Secrets and ConfigMaps, and the HTTP endpoints
// of its agent. The command line calls it. It never starts a node, writes to the Kubernetes API or
// puts the data of a Secret into an error.
//
// For the readiness probes, a broker is ready once it is RUNNING, and a controller once it listens. The
// endpoint :8443/v1/broker-state has brokerState, but no recoveryState.
package strimzi
