//go:build interop

package kube

import (
	"strings"
	"testing"
)

// TestLostQuorum loses the volumes of all controllers. Pod 3 starts when they have a new quorum, and must keep out of it.
func TestLostQuorum(t *testing.T) {
	r := newRelease(t, "kafka")
	r.install("--set shareHosts=true")
	r.upgrade("--set replicas=4")
	r.awaitJob()
	r.sh("ottla topics --create --topic kept --replica-assignment 3; seq 100 | ottla console-producer --topic kept")
	r.sh("k scale statefulset ottla --replicas 0; k wait --for=delete pod -l ottla.io/cluster --timeout=10m")
	volume := r.sh(`k get pvc data-ottla-3 -o 'jsonpath={.spec.volumeName}'`)
	logs := "on-node 1 'cd /volumes/" + strings.TrimPrefix(volume, "node-1-") + "/log && md5sum */*.log'"
	before := r.sh(logs, "kept-0", "__cluster_metadata")
	r.sh("k delete pvc data-ottla-{0,1,2}; k scale statefulset ottla --replicas 3")
	r.awaitReady(0, 1, 2)
	r.sh("k delete pod ottla-0") // so that the leader is not the founder
	r.awaitReady(0)
	r.sh("k scale statefulset ottla --replicas 4")
	r.await("k logs ottla-3", "founded anew")
	r.await("k logs --tail -1 ottla-1; k logs --tail -1 ottla-2", "Refusing a node that knows none of the controllers' directories")
	// If the leader has the id of the one that pod 3 remembers, the pod registers there, and stays fenced.
	r.sh("ottla health || true", "3 of 3 voters; 3 of [34] brokers serving; 0 partitions")
	r.sh("k delete pod ottla-3")
	if after := r.sh(logs); after != before {
		t.Errorf("the logs of pod 3 have changed:\n%s\nBefore:\n%s", after, before)
	}
}
