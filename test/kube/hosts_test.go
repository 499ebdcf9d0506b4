//go:build interop

package kube

import (
	"fmt"
	"strings"
	"testing"
)

// TestHosts has the chart's default values, and so one pod on each of three hosts. Their volumes are local.
func TestHosts(t *testing.T) {
	r := newRelease(t, "kafka")
	r.install("")
	r.sh("ottla cluster list-endpoints", "zone-1", "zone-2", "zone-3")
	tr := r.startTraffic()
	tr.planned("A drain of each host", func() {
		for host := 1; host <= 3; host++ {
			r.sh(fmt.Sprintf("kubectl drain node-%d --delete-emptydir-data --timeout=%v; kubectl uncordon node-%[1]d", host, patience), "evicted")
		}
		r.awaitReady(0, 1, 2)
	})

	lost := r.sh("k get pods -l ottla.io/cluster --field-selector spec.nodeName=node-3 -o 'jsonpath={.items[0].metadata.name}'")
	survivor := "POD=0 "
	if lost == "ottla-0" {
		survivor = "POD=1 "
	}
	tr.outage("A host dies", func() {
		r.sh(`kill -9 "$(cat "$KUBE_DIR/node-3.pid")"`)
		r.await(survivor+"ottla health || true", "2 of 3 brokers")
	})
	// No fourth host exists, so the pod must share one.
	tr.planned("The dead host's pod moves to another", func() {
		r.sh("kubectl delete node node-3; k delete pvc data-" + lost + " --wait=false")
		r.await("k get pod "+lost, "Pending")
		r.upgrade("--set shareHosts=true")
		r.awaitJob()
		r.sh("ottla health", "3 of 3 voters; 3 of 3 brokers")
	})
	if hosts := r.sh("k get pods -l ottla.io/cluster -o wide"); strings.Contains(hosts, "node-3") {
		t.Errorf("a pod is on the dead host:\n%s", hosts)
	}
	tr.finish()
}
