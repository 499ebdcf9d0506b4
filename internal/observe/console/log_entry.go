package console

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/observe/inspect"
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
	text := explain.RecordText(e.record, e.topic, e.before)
	if e.record == nil {
		text = explain.ControlText(e.control, e.epoch)
	}
	if text == "" {
		return joinFields(e.fields())
	}
	return text
}

type field struct{ Name, Value string }

// fields lists a record's fields without its secrets.
func (e *logEntry) fields() []field {
	if r, ok := e.record.(*metadata.ConfigRecord); ok {
		safe := *r
		safe.Value = new(explain.ConfigValue(r))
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
		return explain.Hidden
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
