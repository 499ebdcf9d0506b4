//go:build interop

package kube

import "testing"

// TestPower resets the emulated host of all pods, which loses what they have not flushed.
func TestPower(t *testing.T) {
	r := newRelease(t, "kafka")
	r.install("--set shareHosts=true")
	tr := r.startTraffic()
	r.await("ottla get-offsets --topic "+topic, `:0:\d\d`)
	tr.outage("A power cut", func() {
		r.sh("cut-power 1")
		r.await("k get pods -l ottla.io/cluster -o json | jq -e 'all(.items[].status.containerStatuses[0]; .restartCount > 0 and .ready)'")
	})
	tr.finish()
}
