package admin

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// effect is what a request does to a cluster. It decides whether the client sends the request again when its
// response is lost.
type effect int

const (
	// changesOnce is never sent again after it may have arrived. It is the effect of every API that is not listed below.
	changesOnce effect = iota
	// sets is the effect of a request that names the state that it wants, so that a second copy changes nothing more.
	sets
	reads
)

var (
	readingAPIs = []kmsg.Key{
		kmsg.ApiVersions, kmsg.ConsumerGroupDescribe, kmsg.DescribeACLs, kmsg.DescribeClientQuotas, kmsg.DescribeCluster,
		kmsg.DescribeConfigs, kmsg.DescribeDelegationToken, kmsg.DescribeGroups, kmsg.DescribeLogDirs, kmsg.DescribeProducers,
		kmsg.DescribeQuorum, kmsg.DescribeShareGroupOffsets, kmsg.DescribeTopicPartitions, kmsg.DescribeTransactions,
		kmsg.DescribeUserSCRAMCredentials, kmsg.Fetch, kmsg.FetchSnapshot, kmsg.FindCoordinator, kmsg.ListConfigResources,
		kmsg.ListGroups, kmsg.ListOffsets, kmsg.ListPartitionReassignments, kmsg.ListTransactions, kmsg.Metadata,
		kmsg.OffsetFetch, kmsg.OffsetForLeaderEpoch, kmsg.ShareGroupDescribe, kmsg.StreamsGroupDescribe,
	}
	settingAPIs = []kmsg.Key{
		kmsg.AlterClientQuotas, kmsg.AlterPartitionAssignments, kmsg.AlterReplicaLogDirs, kmsg.AlterShareGroupOffsets,
		kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.ElectLeaders, kmsg.IncrementalAlterConfigs, kmsg.OffsetCommit,
		kmsg.OffsetDelete, kmsg.UpdateFeatures,
		kmsg.DeleteRecords, // the tool first replaces the offset -1, which means the high watermark, by a number
	}
	// controllerAPIs get no response while the cluster has no active controller.
	controllerAPIs = []kmsg.Key{
		kmsg.AddRaftVoter, kmsg.AlterClientQuotas, kmsg.AlterPartitionAssignments, kmsg.AlterUserSCRAMCredentials,
		kmsg.CreateACLs, kmsg.CreateDelegationToken, kmsg.CreatePartitions, kmsg.CreateTopics, kmsg.DeleteACLs,
		kmsg.DeleteTopics, kmsg.DescribeQuorum, kmsg.ElectLeaders, kmsg.ExpireDelegationToken, kmsg.IncrementalAlterConfigs,
		kmsg.ListPartitionReassignments, kmsg.RemoveRaftVoter, kmsg.RenewDelegationToken, kmsg.UnregisterBroker,
		kmsg.UnregisterController, kmsg.UpdateFeatures,
	}
)

// api is what the client knows about a kind of request.
type api struct {
	name          string
	effect        effect
	viaController bool
}

func apiOf(req kmsg.Request) api {
	if p, ok := req.(*privateRequest); ok {
		return p.api
	}
	key := kmsg.Key(req.Key())
	a := api{name: key.Name(), viaController: slices.Contains(controllerAPIs, key)}
	_, isRepeatable := req.(repeatable)
	if slices.Contains(readingAPIs, key) {
		a.effect = reads
	} else if isRepeatable || slices.Contains(settingAPIs, key) {
		a.effect = sets
	}
	return a
}

func (a api) description() string {
	if a.viaController {
		return a.name + ", which needs an active controller"
	}
	return a.name
}

// SafeToRepeat marks a change whose second copy does no harm, although other requests of its API could. An example
// is CreateTopics from a caller that accepts TOPIC_ALREADY_EXISTS.
func SafeToRepeat(req kmsg.Request) kmsg.Request { return repeatable{req} }

type repeatable struct{ kmsg.Request }
