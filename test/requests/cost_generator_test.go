package requests

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
	"github.com/ottla-io/ottla/schemas"
)

// shape says how a generated request fills its one long array.
type shape string

const (
	repeated      shape = "one element repeated"
	repeatedWhole shape = "one element repeated, with null for all its parts"
	distinct      shape = "distinct elements"
	longGroup     shape = "one element repeated below a long group id"
	longNames     shape = "distinct elements below long names"
)

var shapes = []shape{repeated, repeatedWhole, distinct, longGroup, longNames}

// arraysOf returns the paths of all arrays in a version of a message, such as ".Topics.Partitions".
func arraysOf(s *schemas.Struct, version int16, parent string) (paths []string) {
	for _, f := range s.Fields {
		if !f.Versions.Has(version) {
			continue
		}
		if f.Array() {
			paths = append(paths, parent+"."+f.Name)
		}
		if f.Struct != nil {
			paths = append(paths, arraysOf(f.Struct, version, parent+"."+f.Name)...)
		}
	}
	return paths
}

// generator builds a request from its schema. The request names the state of startWithLargeState.
// One array has count elements, and the others have one.
type generator struct {
	schema  *schemas.Message
	version int16
	topic   uuid.UUID
	array   string
	shape   shape
	count   int

	serial     int  // if not 0, the next name or index is made distinct with it
	hasApplied bool // the shape has changed something besides the array's length
}

func (g *generator) String() string {
	return fmt.Sprintf("%s%s, version %d, %s", g.schema.Name, g.array, g.version, g.shape)
}

// request returns false if the shape adds nothing to the plain ones.
func (g *generator) request() (protocol.Request, bool) {
	req := protocol.NewRequest(int16(g.schema.ID))
	g.fill(g.schema.Root, reflect.ValueOf(req).Elem(), "")
	return req, g.hasApplied || g.shape == repeated || g.shape == distinct
}

func (g *generator) fill(s *schemas.Struct, v reflect.Value, parent string) {
	v.Addr().Interface().(interface{ SetDefaults() }).SetDefaults()
	for _, f := range s.Fields {
		if !f.Versions.Has(g.version) {
			continue
		}
		field, path := v.FieldByName(strings.ToUpper(f.Name[:1])+f.Name[1:]), parent+"."+f.Name
		switch isWanted := !leftOut[f.Name] || isWithin(g.array, path); {
		case f.Array() && f.Null.Has(g.version) && g.shape == repeatedWhole && isWithin(parent, g.array):
			g.hasApplied = true
			field.SetZero()
		case f.Array() && isWanted:
			g.fillArray(f, field, path)
		case f.Array():
			field.Set(reflect.MakeSlice(field.Type(), 0, 0))
		case isWanted:
			g.fillValue(f, field, path)
		}
	}
}

func isWithin(path, ancestor string) bool {
	rest, ok := strings.CutPrefix(path, ancestor)
	return ok && (rest == "" || rest[0] == '.')
}

func (g *generator) fillArray(f *schemas.Field, v reflect.Value, path string) {
	n := 1
	if path == g.array {
		n = g.count
	}
	v.Set(reflect.MakeSlice(v.Type(), n, n))
	g.fillValue(f, v.Index(0), path)
	for i := 1; i < n; i++ {
		if g.shape != distinct && g.shape != longNames {
			v.Index(i).Set(v.Index(0))
			continue
		}
		g.serial = i
		g.fillValue(f, v.Index(i), path)
		g.serial = 0
	}
}

func (g *generator) fillValue(f *schemas.Field, v reflect.Value, path string) {
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	}
	number, isFixed := fixedNumbers[f.Name]
	switch kind := f.Elem(); {
	case f.Struct != nil:
		g.fill(f.Struct, v, path)
	case kind == "string":
		v.SetString(g.name(f.Name, path))
	case kind == "uuid":
		id := g.topic
		binary.BigEndian.PutUint32(id[:], binary.BigEndian.Uint32(id[:])+uint32(g.takeSerial()))
		v.Set(reflect.ValueOf(id))
	case kind == "bool":
		v.SetBool(f.Name == "ValidateOnly" || strings.HasPrefix(f.Name, "Include"))
	case kind == "records":
		v.SetBytes(batch(1))
	case isFixed && v.CanInt():
		v.SetInt(number)
	case kind == "int32", kind == "int64":
		v.SetInt(v.Int() + int64(g.takeSerial()))
	}
}

func (g *generator) takeSerial() int {
	serial := g.serial
	g.serial = 0
	return serial
}

func (g *generator) name(field, path string) string {
	name, isGroup := cmp.Or(fixedNames[field], large), strings.HasPrefix(field, "Group")
	switch {
	case g.schema.Name == "JoinGroupRequest" && field == "MemberId":
		return ""
	case g.schema.Name == "JoinGroupRequest" && isGroup: // a second member would wait for the first
		name = fmt.Sprint(g, g.count)
	case isGroup:
		name += groupType.FindString(g.schema.Name)
	}
	if !isWithin(path, g.array) && (isGroup && g.shape == longGroup || !isGroup && g.shape == longNames) {
		g.hasApplied = true
		return name + strings.Repeat("x", 30_000)
	}
	if serial := g.takeSerial(); serial > 0 {
		return name + strconv.Itoa(serial)
	}
	return name
}

// The tables below take the requests past their handlers' first checks.
var (
	groupType  = regexp.MustCompile(`Consumer|Share|Streams`)
	fixedNames = map[string]string{"Principal": "User:a", "PrincipalFilter": "User:a", "Host": "127.0.0.1", "EntityType": "user"}

	fixedNumbers = map[string]int64{
		"Acks": 1, "TimeoutMs": 30_000, "SessionTimeoutMs": 1_800_000, "RebalanceTimeoutMs": 1_800_000,
		"MaxBytes": 1 << 20, "PartitionMaxBytes": 1 << 20, "MaxRecords": 100, "NumPartitions": -1, "ReplicationFactor": -1,
		"ResourceType": 2, "ResourceTypeFilter": 2, "ResourcePatternType": 3, "PatternTypeFilter": 3, "Operation": 3, "PermissionType": 3,
		"Mechanism": 1, "Iterations": 4096,
	}

	// leftOut are null or empty, unless they hold the long array.
	leftOut = map[string]bool{
		"GroupInstanceId": true, "InstanceId": true, "ServerAssignor": true, "SubscribedTopicRegex": true, "TopicPartitions": true,
		"ActiveTasks": true, "StandbyTasks": true, "WarmupTasks": true, "TaskOffsets": true, "TaskEndOffsets": true,
		"SourceTopicRegex": true, "StateChangelogTopics": true, "RepartitionSinkTopics": true, "RepartitionSourceTopics": true,
		"CopartitionGroups": true, "AcknowledgementBatches": true, "ForgottenTopicsData": true, "Assignments": true,
		"Cursor": true, "ResourceNameFilter": true,
	}
)
