package console

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/protocol"
)

const noOp = "NoOp"

func (e *logEntry) value() reflect.Value {
	if e.record == nil {
		return reflect.ValueOf(e.control).Elem()
	}
	return reflect.ValueOf(e.record).Elem()
}

// kind is the record's type without its suffix.
func (e *logEntry) kind() string {
	return strings.TrimSuffix(strings.TrimSuffix(e.value().Type().Name(), "Record"), "Message")
}

// concerns reports whether a record is about a broker or one of its replicas.
func (e *logEntry) concerns(img *image.Image, broker int32) bool {
	switch r := e.record.(type) {
	case *metadata.PartitionRecord:
		return slices.Contains(r.Replicas, broker)
	case *metadata.PartitionChangeRecord:
		p := cmp.Or(e.before, img.Topics.ByID(r.TopicId).Partition(r.PartitionId))
		return slices.Contains(r.Replicas, broker) || p != nil && p.HasReplica(broker)
	case *metadata.ProducerIdsRecord:
		return r.BrokerId == broker
	case *metadata.ConfigRecord:
		return r.ResourceType == image.ResourceBroker && r.ResourceName == fmt.Sprint(broker)
	}
	id, ok := explain.BrokerOf(e.record)
	return ok && id == broker
}

// maySee applies the ACL of the API that describes the same fact. What no API shows needs
// ClusterAction, as fetching the log does.
func (r *request) maySee(e *logEntry) bool {
	switch record := e.record.(type) {
	case *metadata.ConfigRecord:
		switch record.ResourceType {
		case image.ResourceTopic:
			return r.mayTopic(acl.DescribeConfigs, e.topic)
		case image.ResourceGroup:
			return r.access.May(acl.DescribeConfigs, acl.ResourceGroup, record.ResourceName)
		}
		return r.access.MayCluster(acl.DescribeConfigs)
	case *metadata.ClientQuotaRecord:
		return r.access.MayCluster(acl.DescribeConfigs)
	case *metadata.TopicRecord, *metadata.RemoveTopicRecord, *metadata.PartitionRecord, *metadata.PartitionChangeRecord,
		*metadata.ClearElrRecord, *metadata.DelegationTokenRecord, *metadata.RemoveDelegationTokenRecord:
		if e.topic == "" {
			return r.access.MayCluster(acl.ClusterAction)
		}
		return r.mayTopic(acl.Describe, e.topic)
	}
	return true
}

// summary is what a record means, in one line.
func (e *logEntry) summary() string {
	topic := cmp.Or(e.topic, "(deleted topic)")
	switch r := e.record.(type) {
	case nil:
		return controlSummary(e.control, e.epoch)
	case *metadata.TopicRecord:
		return "topic " + topic + " was created"
	case *metadata.RemoveTopicRecord:
		return "topic " + cmp.Or(e.topic, r.TopicId.String()) + " was deleted"
	case *metadata.PartitionRecord:
		return fmt.Sprintf("%s-%d was created: replicas %s, leader %d", topic, r.PartitionId, explain.IDs(r.Replicas), r.Leader)
	case *metadata.PartitionChangeRecord:
		return fmt.Sprintf("%s-%d: %s", topic, r.PartitionId, partitionChange(e.before, r))
	case *metadata.ConfigRecord:
		return fmt.Sprintf("%s %s: %s = %s", configResources[r.ResourceType], cmp.Or(r.ResourceName, "defaults"), r.Name, configValue(r))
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
		return "the ELRs of " + cmp.Or(e.topic, "all topics") + " were cleared"
	case *metadata.NoOpRecord:
		return "the active controller is idle"
	}
	if _, ok := explain.BrokerOf(e.record); ok {
		return explain.BrokerRecordText(e.record)
	}
	return joinFields(e.fields())
}

func controlSummary(m protocol.Message, epoch int32) string {
	var voters []int32
	switch m := m.(type) {
	case *protocol.LeaderChangeMessage:
		for _, v := range m.GrantingVoters {
			voters = append(voters, v.VoterId)
		}
		return fmt.Sprintf("controller %d leads epoch %d with the votes of %s", m.LeaderId, epoch, explain.IDs(voters))
	case *protocol.VotersRecord:
		for _, v := range m.Voters {
			voters = append(voters, v.VoterId)
		}
		return "the voters are " + explain.IDs(voters)
	}
	return joinFields(fieldsOf(reflect.ValueOf(m).Elem()))
}

// partitionChange shows the old values too, unless before is nil.
func partitionChange(before *image.Partition, r *metadata.PartitionChangeRecord) string {
	var changes []string
	change := func(name string, next []int32, old func() []int32) {
		switch {
		case next == nil:
		case before == nil:
			changes = append(changes, name+" → "+explain.IDs(next))
		case !slices.Equal(old(), next):
			changes = append(changes, name+" "+explain.IDs(old())+" → "+explain.IDs(next))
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

// configValue hides passwords and unknown settings, as DescribeConfigs does.
func configValue(r *metadata.ConfigRecord) string {
	def := config.BrokerDef(r.Name)
	if scope, ok := configScopes[r.ResourceType]; ok {
		def = config.Lookup(scope, r.Name)
	}
	switch {
	case r.Value == nil:
		return "(deleted)"
	case def == nil || def.Sensitive():
		return inspect.Hidden
	}
	return config.Redact(r.Name, *r.Value)
}

type field struct{ Name, Value string }

// fields lists a record's fields without its secrets.
func (e *logEntry) fields() []field {
	if r, ok := e.record.(*metadata.ConfigRecord); ok {
		safe := *r
		safe.Value = new(configValue(r))
		return fieldsOf(reflect.ValueOf(safe))
	}
	return fieldsOf(e.value())
}

func fieldsOf(v reflect.Value) (all []field) {
	for f, value := range v.Fields() {
		if f.Name != "UnknownTags" {
			all = append(all, field{f.Name, inspect.Clip(fieldText(value))})
		}
	}
	return all
}

func fieldText(v reflect.Value) string {
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[[]byte](): // salts and keys
		return inspect.Hidden
	case (kind == reflect.Pointer || kind == reflect.Slice) && v.IsNil():
		return "null"
	case kind == reflect.Pointer:
		return fieldText(v.Elem())
	case kind == reflect.Struct:
		return "{" + joinFields(fieldsOf(v)) + "}"
	case kind == reflect.Slice:
		var items []string
		for _, item := range v.Seq2() {
			items = append(items, fieldText(item))
		}
		return "[" + strings.Join(items, ", ") + "]"
	}
	return fmt.Sprint(v)
}

func joinFields(all []field) string {
	var items []string
	for _, f := range all {
		items = append(items, f.Name+"="+f.Value)
	}
	return strings.Join(items, " ")
}

// link is the page of what a record is about, if it has one.
func (e *logEntry) link() string {
	if id, ok := explain.BrokerOf(e.record); ok {
		return fmt.Sprintf("/brokers/%d", id)
	}
	switch id, ok := e.partition(); {
	case e.record == nil:
		return "/quorum"
	case e.topic == "":
		return ""
	case ok:
		return fmt.Sprintf("/topics/%s/%d", e.topic, id.index)
	}
	return "/topics/" + e.topic
}
