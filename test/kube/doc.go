// Package kube tests the Helm chart on a real Kubernetes, which the script cluster starts around the tests. The script run does both.
// Without nodes, that is only an API server, which checks the chart's objects. The nodes have a real kubelet.
//
// Nothing imports it, and it never contacts a Kubernetes that it has not started.
package kube
