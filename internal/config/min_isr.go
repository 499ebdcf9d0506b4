package config

import (
	"fmt"
	"strconv"
)

// LoweredMinISR describes a min.insync.replicas in a broker's file that a lower cluster-wide value
// overrides, and returns "" if there is none. This happens without a request: the first active
// controller stores its own value for the whole cluster (KIP-966), and its file may lack the setting.
func (l Layers) LoweredMinISR() string {
	const key = "min.insync.replicas"
	_, overridden := l.At(ClusterLevel, key)
	text, _ := l.Lookup(key)
	effective, _ := strconv.Atoi(text)
	configured := l.Node.Int(key)
	if !overridden || effective >= configured || !l.Node.HasRole(RoleBroker) {
		return ""
	}
	return fmt.Sprintf("%s=%d in this broker's configuration has no effect, because the cluster-wide value is %d; raise that with "+
		"ottla configs --alter --entity-type brokers --entity-default --add-config %[1]s=%[2]d", key, configured, effective)
}
