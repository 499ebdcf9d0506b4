package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller/balancer/ledger"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/protocol"
)

// This file words the records of the metadata log, for the tools and for the web console.

// Hidden stands for a secret.
const Hidden = "(hidden)"

// RecordText says in one line what a record means, or returns "" if only its fields say that. topic names the topic that the
// record is about, and before is the partition that it changes. Either may be unknown.
func RecordText(record metadata.Record, topic string, before *image.Partition) string {
	name := cmp.Or(topic, "(deleted topic)")
	switch r := record.(type) {
	case *metadata.RegisterBrokerRecord:
		return fmt.Sprintf("broker %d registered with epoch %d", r.BrokerId, r.BrokerEpoch)
	case *metadata.UnregisterBrokerRecord:
		return fmt.Sprintf("broker %d was unregistered", r.BrokerId)
	case *metadata.FenceBrokerRecord:
		return fmt.Sprintf("broker %d was fenced", r.Id)
	case *metadata.UnfenceBrokerRecord:
		return fmt.Sprintf("broker %d was unfenced", r.Id)
	case *metadata.BrokerRegistrationChangeRecord:
		return fmt.Sprintf("broker %d %s", r.BrokerId, cmp.Or(strings.Join(registrationChanges(r), ", "), "updated its registration"))
	case *metadata.TopicRecord:
		return "topic " + r.Name + " was created"
	case *metadata.RemoveTopicRecord:
		return "topic " + cmp.Or(topic, r.TopicId.String()) + " was deleted"
	case *metadata.PartitionRecord:
		return fmt.Sprintf("%s-%d was created: replicas %s, ISR %s, leader %d", name, r.PartitionId, IDs(r.Replicas), IDs(r.Isr), r.Leader)
	case *metadata.PartitionChangeRecord:
		return fmt.Sprintf("%s-%d: %s", name, r.PartitionId, partitionChange(before, r))
	case *metadata.ConfigRecord:
		return configText(r)
	case *metadata.FeatureLevelRecord:
		return fmt.Sprintf("feature %s is at level %d", r.Name, r.FeatureLevel)
	case *metadata.RegisterControllerRecord:
		return fmt.Sprintf("controller %d registered", r.ControllerId)
	case *metadata.ProducerIdsRecord:
		return fmt.Sprintf("broker %d got the producer ids below %d", r.BrokerId, r.NextProducerId)
	case *metadata.UserScramCredentialRecord:
		return "user " + r.Name + " has a new SCRAM credential"
	case *metadata.AccessControlEntryRecord:
		return fmt.Sprintf("%s %s %s on %s %s (%s)", acl.PermissionText(r.PermissionType), r.Principal, acl.OperationText(r.Operation),
			acl.ResourceText(r.ResourceType), r.ResourceName, acl.PatternText(r.PatternType))
	case *metadata.ClearElrRecord:
		return "the ELRs of " + cmp.Or(r.TopicName, "all topics") + " were cleared"
	case *metadata.NoOpRecord:
		return "the active controller is idle"
	}
	return ""
}

// ControlText is RecordText for a control record of an epoch.
func ControlText(m protocol.Message, epoch int32) string {
	var voters []int32
	switch m := m.(type) {
	case *protocol.LeaderChangeMessage:
		for _, v := range m.GrantingVoters {
			voters = append(voters, v.VoterId)
		}
		return fmt.Sprintf("controller %d leads epoch %d with the votes of %s", m.LeaderId, epoch, IDs(voters))
	case *protocol.VotersRecord:
		for _, v := range m.Voters {
			voters = append(voters, v.VoterId)
		}
		return "the voters are " + IDs(voters)
	}
	return ""
}

// IsBookkeeping reports whether a record only saves the progress of balancing, whose moves have records of their own.
func IsBookkeeping(record metadata.Record) bool {
	r, isConfig := record.(*metadata.ConfigRecord)
	return isConfig && (isOfRebalance(r) || isOfBalancer(r))
}

func isOfRebalance(r *metadata.ConfigRecord) bool {
	return r.ResourceType == image.ResourceClientMetrics && r.ResourceName == balance.JournalName
}

func isOfBalancer(r *metadata.ConfigRecord) bool {
	return r.ResourceType == image.ResourceBroker && r.ResourceName == ledger.Resource
}

// configText words the state that Ottla keeps in the settings of resources that do not exist, such as broker -2.
func configText(r *metadata.ConfigRecord) string {
	isOfMirrors := r.ResourceType == image.ResourceBroker && r.ResourceName == mirrorledger.Resource
	mirror, isMirror := mirrorledger.MirrorOf(r.Name)
	topic, isTopic := mirrorledger.TopicOf(r.Name)
	switch {
	case isOfRebalance(r) && r.Value == nil:
		return "ottla rebalance removed its journal"
	case isOfRebalance(r):
		return "ottla rebalance updated its journal"
	case isOfBalancer(r):
		return "the controller updated its list of moves and emptied brokers"
	case isOfMirrors && isMirror && r.Value == nil:
		return "mirror " + mirror + " was deleted"
	case isOfMirrors && isMirror:
		return "mirror " + mirror + " was created or changed"
	case isOfMirrors && isTopic && r.Value == nil:
		return "topic " + topic + " no longer belongs to a mirror"
	case isOfMirrors && isTopic:
		return "the mirroring of topic " + topic + " has a new state"
	}
	return fmt.Sprintf("%s %s: %s = %s", configResources[r.ResourceType], cmp.Or(r.ResourceName, "defaults"), r.Name, ConfigValue(r))
}

func registrationChanges(r *metadata.BrokerRegistrationChangeRecord) (changes []string) {
	switch r.Fenced {
	case 1:
		changes = append(changes, "was fenced")
	case -1:
		changes = append(changes, "was unfenced")
	}
	if r.InControlledShutdown == 1 {
		changes = append(changes, "began a controlled shutdown")
	}
	if len(r.LogDirs) > 0 {
		changes = append(changes, fmt.Sprintf("has %d log directories left", len(r.LogDirs)))
	}
	if len(r.CordonedLogDirs) > 0 {
		changes = append(changes, fmt.Sprintf("has %d cordoned log directories", len(r.CordonedLogDirs)))
	}
	return changes
}

// partitionChange shows the old values too, unless before is nil.
func partitionChange(before *image.Partition, r *metadata.PartitionChangeRecord) string {
	var changes []string
	change := func(name string, next []int32, old func() []int32) {
		switch {
		case next == nil:
		case before == nil:
			changes = append(changes, name+" → "+IDs(next))
		case !slices.Equal(old(), next):
			changes = append(changes, name+" "+IDs(old())+" → "+IDs(next))
		}
	}
	if r.Leader >= image.NoLeader {
		change("leader", leaderList(r.Leader), func() []int32 { return leaderList(before.Leader) })
	}
	change("ISR", r.Isr, func() []int32 { return before.ISR })
	change("ELR", r.EligibleLeaderReplicas, func() []int32 { return before.ELR })
	change("last known ELR", r.LastKnownElr, func() []int32 { return before.LastKnownELR })
	change("replicas", r.Replicas, func() []int32 { return before.Replicas })
	change("adding", r.AddingReplicas, func() []int32 { return before.AddingReplicas })
	change("removing", r.RemovingReplicas, func() []int32 { return before.RemovingReplicas })
	if r.Leader >= image.NoLeader && before != nil {
		changes = append(changes, fmt.Sprintf("leader epoch %d", before.LeaderEpoch+1))
	}
	switch {
	case r.LeaderRecoveryState == 1:
		changes = append(changes, "unclean election")
	case r.LeaderRecoveryState == 0:
		changes = append(changes, "leader recovered")
	case r.Directories != nil && r.Replicas == nil:
		changes = append(changes, "log directories assigned")
	}
	return cmp.Or(strings.Join(changes, ", "), "new epoch")
}

func leaderList(id int32) []int32 {
	if id == image.NoLeader {
		return []int32{}
	}
	return []int32{id}
}

var configResources = map[int8]string{
	image.ResourceTopic: "topic", image.ResourceBroker: "broker", image.ResourceGroup: "group", image.ResourceClientMetrics: "client metrics",
}

var configScopes = map[int8]config.Scope{
	image.ResourceTopic: config.ScopeTopic, image.ResourceGroup: config.ScopeGroup, image.ResourceClientMetrics: config.ScopeClientMetrics,
}

// ConfigValue hides passwords and unknown settings, as DescribeConfigs does.
func ConfigValue(r *metadata.ConfigRecord) string {
	def := config.BrokerDef(r.Name)
	if scope, ok := configScopes[r.ResourceType]; ok {
		def = config.Lookup(scope, r.Name)
	}
	switch {
	case r.Value == nil:
		return "(deleted)"
	case def == nil || def.Sensitive():
		return Hidden
	}
	return config.Redact(r.Name, *r.Value)
}
