package admin

import "fmt"

// The settings that turn tiered storage on for a topic and for a broker.
const (
	TieredTopicKey  = "remote.storage.enable"
	TieredBrokerKey = "remote.log.storage.system.enable"
)

// UntieredTargetError refuses to move a tiered topic to a broker without tiering, which could never copy the replica.
func UntieredTargetError(printableTopic string, broker int32) error {
	return fmt.Errorf("cannot move the tiered topic %s to broker %d, which has %s=false; "+
		"give its file the other brokers' settings for tiered storage, and restart it", printableTopic, broker, TieredBrokerKey)
}
