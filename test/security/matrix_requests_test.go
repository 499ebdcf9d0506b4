package security

import (
	"cmp"
	"hash/crc32"
	"reflect"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
	"github.com/ottla-io/ottla/schemas"
)

// variant is one way to fill a request. ACLs cover the names that start with "a-".
type variant struct {
	name   string
	topics []string // nil asks for all, where a request can
	// other selects the second form of a request: a follower's fetch, a transactional produce, a
	// producer without transactions, topics by id.
	other        bool
	resourceType int8 // of a config resource, or the key type of a coordinator
}

var (
	commonVariants = []variant{
		{name: "one", topics: []string{"a-topic"}}, {name: "mixed", topics: []string{"a-topic", "z-topic"}},
		{name: "missing", topics: []string{"a-missing"}}, {name: "all"}, {name: "other", topics: []string{"a-topic"}, other: true},
	}
	configVariants = []variant{
		{name: "topic", topics: []string{"a-topic", "z-topic"}, resourceType: 2}, {name: "broker", topics: []string{""}, resourceType: 4},
		{name: "logger", topics: []string{"1"}, resourceType: 8}, {name: "metrics", topics: []string{"a-metrics"}, resourceType: 16},
		{name: "group", topics: []string{"a-group"}, resourceType: 32},
	}
)

func variantsOf(key int16) []variant {
	switch key {
	case protocol.KeyDescribeConfigs, protocol.KeyAlterConfigs, protocol.KeyIncrementalAlterConfigs:
		return configVariants
	case protocol.KeyFindCoordinator:
		return []variant{{name: "group"}, {name: "transaction", resourceType: 1}, {name: "share", resourceType: 2}}
	}
	return commonVariants
}

// filler builds a request of any API from its schema, by the names of the fields. The requests
// reach the authorization, and change as little as possible behind it.
type filler struct {
	variant
	schema  *schemas.Message
	version int16
	ids     map[string]uuid.UUID
}

func (f filler) request() protocol.Request {
	req := protocol.NewRequest(int16(f.schema.ID))
	f.fill(f.schema.Root, reflect.ValueOf(req).Elem(), "a-topic")
	f.adjust(req)
	return req
}

func (f filler) group() string {
	for _, kind := range []string{"ShareGroupOffsets", "Consumer", "Share", "Streams"} {
		if strings.Contains(f.schema.Name, kind) {
			return "a-" + strings.ToLower(kind)
		}
	}
	return "a-group"
}

func (f filler) fill(s *schemas.Struct, v reflect.Value, topic string) {
	v.Addr().MethodByName("SetDefaults").Call(nil)
	for _, field := range s.Fields {
		x := v.FieldByName(strings.ToUpper(field.Name[:1]) + field.Name[1:])
		switch {
		case !x.IsValid() || !field.Versions.Has(f.version) || field.Tag >= 0:
		case x.Kind() == reflect.Slice && x.Type().Elem().Kind() != reflect.Uint8:
			f.fillList(field, x, topic)
		case field.Name == "Topology":
			x.Set(reflect.New(x.Type().Elem()))
			f.fill(field.Struct, x.Elem(), topic)
		default:
			f.fillValue(field, x, topic)
		}
	}
}

var (
	topicLists  = regexp.MustCompile(`^(V3AndBelow|Source|Subscribed)?Topic(s|Names|Data)$|^Resources$`)
	singleLists = regexp.MustCompile(`^(Partition(s|Data|Indexes)|Group(s|Ids|sNames)|Transaction(s|alIds)|CoordinatorKeys|` +
		`Markers|Dirs|Creations|Filters|Entries|Deletions|Users|Subtopologies|Acknowledge.*)$`)
)

func (f filler) fillList(field *schemas.Field, x reflect.Value, topic string) {
	var names []string
	switch {
	case topicLists.MatchString(field.Name):
		if names = f.topics; names == nil && field.Nullable && field.Null.Has(f.version) {
			x.SetZero()
			return
		}
	case singleLists.MatchString(field.Name) && (field.Name != "AcknowledgementBatches" || f.schema.ID == int(protocol.KeyShareAcknowledge)):
		names = []string{topic}
	case field.Nullable && x.IsNil() && !strings.HasSuffix(field.Name, "Tasks") && field.Name != "TopicPartitions":
		return
	}
	x.Set(reflect.MakeSlice(x.Type(), len(names), len(names)))
	for i, name := range names {
		if field.Struct != nil {
			f.fill(field.Struct, x.Index(i), name)
		} else {
			f.fillValue(field, x.Index(i), name)
		}
	}
}

func (f filler) fillValue(field *schemas.Field, x reflect.Value, topic string) {
	text, isText := map[string]string{
		"Name": topic, "Topic": topic, "TopicName": topic, "TopicNames": topic, "SubscribedTopicNames": topic, "SourceTopics": topic, "ResourceName": topic,
		"GroupId": f.group(), "GroupIds": f.group(), "Groups": f.group(), "GroupsNames": "a-absent", "SubtopologyId": "0", "ProcessId": "p",
		"TransactionalId": "a-txn", "TransactionalIds": "a-txn", "V3AndBelowTransactionalId": "a-txn",
		"Key": "a-key:AAAAAAAAAAAAAAAAAAAAAQ:0", "CoordinatorKeys": "a-key:AAAAAAAAAAAAAAAAAAAAAQ:0",
		"ProtocolType": "consumer", "ProtocolName": "range",
		"OwnerPrincipalType": "User", "OwnerPrincipalName": "a-owner", "ClientSoftwareName": "test", "ClientSoftwareVersion": "1",
	}[field.Name]
	if field.Name == "MemberId" && f.group() != "a-group" {
		text, isText = "AAAAAAAAAAAAAAAAAAAAAg", true
	}
	number, isNumber := map[string]int8{
		"Acks": 1, "ReplicaId": -1, "BrokerId": 99, "ControllerId": 99, "VoterId": 99, "NumPartitions": 1, "ReplicationFactor": 1, "Count": 2,
		"ResourceType": cmp.Or(f.resourceType, acl.ResourceTopic), "KeyType": f.resourceType, "ResourceTypeFilter": acl.ResourceTopic,
		"Operation": acl.Read, "PermissionType": acl.Allow, "AcknowledgeTypes": 1, "MaxRecords": 1, "BatchSize": 1, "ProducerId": 77,
	}[field.Name]
	switch {
	case isText && x.Kind() == reflect.Pointer:
		x.Set(reflect.ValueOf(&text))
	case isText:
		x.SetString(text)
	case isNumber && x.CanInt():
		x.SetInt(int64(number))
	case strings.EqualFold(field.Name, "TimeoutMs"):
		x.SetInt(30_000)
	case field.Name == "TopicId":
		x.Set(reflect.ValueOf(cmp.Or(f.ids[topic], uuid.UUID{9, 9})))
	case strings.EqualFold(field.Name, "ValidateOnly") || strings.HasSuffix(field.Name, "AuthorizedOperations"):
		x.SetBool(true)
	}
}

// adjust sets what the names of the fields do not say.
func (f filler) adjust(req protocol.Request) {
	nameOrID := func(name **string, id *uuid.UUID, firstVersionWithIDs int16) {
		if f.other && f.version >= firstVersionWithIDs {
			*name = nil
		} else {
			*id = uuid.Zero
		}
	}
	switch r := req.(type) {
	case *protocol.ProduceRequest:
		for _, t := range r.TopicData {
			t.PartitionData[0].Records = oneRecord(f.other)
		}
		if !f.other {
			r.TransactionalId = nil
		}
	case *protocol.FetchRequest:
		if f.other && f.version >= 15 {
			r.ReplicaState.ReplicaId = 99
		} else if f.other {
			r.ReplicaId = 99
		}
	case *protocol.MetadataRequest:
		for i := range r.Topics {
			if nameOrID(&r.Topics[i].Name, &r.Topics[i].TopicId, 12); f.name == "missing" {
				r.Topics[i].Name = new("a-illegal name") // so that it is never created
			}
		}
	case *protocol.DeleteTopicsRequest:
		for i := range r.Topics {
			nameOrID(&r.Topics[i].Name, &r.Topics[i].TopicId, 6)
		}
	case *protocol.InitProducerIdRequest:
		if r.ProducerId = -1; f.other {
			r.TransactionalId = nil
		}
	case *protocol.DescribeDelegationTokenRequest:
		r.Owners = nil
	case *protocol.DescribeClusterRequest:
		if f.other && f.version >= 1 {
			r.EndpointType = 2
		}
	case *protocol.ShareAcknowledgeRequest:
		r.ShareSessionEpoch = 1
	case *protocol.ShareGroupHeartbeatRequest:
		r.MemberId, r.MemberEpoch = "AAAAAAAAAAAAAAAAAAAAAw", 7 // an unknown member
	}
}

func oneRecord(transactional bool) []byte {
	b := kmsg.RecordBatch{Magic: 2, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: 1, Records: []byte{12, 0, 0, 0, 1, 0, 0}}
	b.FirstTimestamp, b.MaxTimestamp, b.Length = 1, 1, 49+int32(len(b.Records))
	if transactional {
		b.Attributes, b.ProducerID, b.ProducerEpoch, b.FirstSequence = 1<<4, 77, 0, 0
	}
	b.CRC = int32(crc32.Checksum(b.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b.AppendTo(nil)
}
