package explain

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/replica/isr"
	"github.com/ottla-io/ottla/internal/uuid"
)

// This file has the rules and the remedies that an explanation shares with the findings of `ottla health`.

// MinISR is what running brokers say about min.insync.replicas. The metadata log has neither their files nor their releases.
type MinISR struct {
	// Of returns a topic's min.insync.replicas, or 0 if that is unknown.
	Of func(topic string) int
	// CountingAdded lists the brokers that use Kafka's variant of the minimum; see isr.MinISROf.
	CountingAdded []int32
}

// RefusesWrites reports whether a partition's leader refuses writes with acks=all, given its topic's min.insync.replicas.
func (m MinISR) RefusesWrites(p *image.Partition, configured int) bool {
	return p.HasLeader() && len(p.ISR) < isr.MinISROf(p, configured, slices.Contains(m.CountingAdded, p.Leader))
}

// Fault is what keeps a replica from serving its partition.
type Fault int8

// The faults. A replica has the first that applies.
const (
	NoFault       Fault = iota // it is in the ISR of a partition with a leader
	DirectoryLost              // its log directory is offline
	BrokerDown                 // its broker is unregistered, fenced or shutting down
	Leaderless                 // it has no leader to follow
	Copying                    // a reassignment is adding it
	Behind
)

// FaultOf judges one replica of a partition. Without ELR, the last member stays in the ISR even when it is fenced.
func FaultOf(img *image.Image, p *image.Partition, broker int32) Fault {
	if p.HasLeader() && slices.Contains(p.ISR, broker) {
		return NoFault
	}
	switch b := img.Cluster.Broker(broker); {
	case b != nil && directoryLost(p, b):
		return DirectoryLost
	case b == nil || b.Fenced || b.InControlledShutdown:
		return BrokerDown
	case !p.HasLeader():
		return Leaderless
	case slices.Contains(p.AddingReplicas, broker):
		return Copying
	}
	return Behind
}

func directoryLost(p *image.Partition, b *image.Broker) bool {
	dir := p.Directory(b.ID)
	return dir == uuid.DirLost || (!dir.Reserved() && len(b.Directories) > 0 && !slices.Contains(b.Directories, dir))
}

// Step is what a cure asks the operator to do. The simulator takes these steps, and checks what they lose.
type Step int8

// The steps.
const (
	Repair Step = iota // a disk, an address or a setting
	Wait
	Start
	ElectPreferred
	ElectUncleanly
)

// Cure is one piece of advice.
type Cure struct {
	Step    Step
	Brokers []int32 // to start first
	Text    string
	Loss    string // the records that the step can lose; empty if it loses none
}

func (c Cure) String() string {
	if c.Loss == "" {
		return c.Text
	}
	return c.Text + "; this loses " + c.Loss
}

// The cures that name no partition.
var (
	AddressCure = Cure{Text: "give each broker its own address in advertised.listeners, and restart it"}
	NewDiskCure = Cure{Text: "or replace the disk, run ottla storage format with the node's file, the cluster's id, --no-initial-controllers and --ignore-formatted, and restart the broker",
		Loss: "the records that only the old disk has, so do it only while none of its partitions is offline"}
	PreferredCure = Cure{Step: ElectPreferred,
		Text: "wait for leader.imbalance.check.interval.seconds, or run ottla leader-election --election-type preferred --all-topic-partitions"}
)

// DiskCure is for a broker with an offline log directory.
func DiskCure(broker int32) Cure {
	return Cure{Text: fmt.Sprintf("the log of broker %d has the I/O error; repair the disk and restart the broker", broker)}
}

// The settings of a topic that select its throttled replicas.
const LeaderThrottle, FollowerThrottle = "leader.replication.throttled.replicas", "follower.replication.throttled.replicas"

// IsThrottled reports whether a topic has a replication throttle.
func IsThrottled(img *image.Image, topic string) bool {
	settings := img.Configs.Get(image.ResourceTopic, topic)
	return cmp.Or(settings[LeaderThrottle], settings[FollowerThrottle]) != ""
}

// BehindCure is for a running broker whose replica of a topic is out of sync.
func BehindCure(img *image.Image, broker int32, topic string) Cure {
	if IsThrottled(img, topic) {
		return Cure{Text: fmt.Sprintf("the throttle also slows a replica that has fallen behind, and can keep it from ever catching up. Unless a move still needs it, "+
			"remove it with ottla configs --alter --topic %s --delete-config %s,%s", topic, LeaderThrottle, FollowerThrottle)}
	}
	return Cure{Step: Wait, Text: fmt.Sprintf("a broker that has just returned catches up by itself; "+
		"otherwise check the log and the disks of broker %d, and its network to the leaders", broker)}
}
