package configs

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/controller/topicname"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/pattern"
	"github.com/ottla-io/ottla/internal/metadata"
)

// maxValueBytes is the longest string that the older protocol versions can carry.
const maxValueBytes = math.MaxInt16

// invalid returns INVALID_CONFIG with a message that names the resource.
func invalid(res Resource, format string, args ...any) error {
	return operation.Rejectf(kerr.InvalidConfig, "%s: %s", res, fmt.Sprintf(format, args...))
}

// validate checks the complete set of settings that a resource would have after the changes
// (Kafka's ControllerConfigurationValidator). unlistedDeletions holds the records with which a
// legacy AlterConfigs deletes the settings that it does not list.
func (m *Manager) validate(res Resource, changes, unlistedDeletions []metadata.Versioned, isNewTopic, forwarded bool) error {
	current := m.copyOf(res)
	proposed := m.copyOf(res)
	if res.Type != Broker {
		// Stored settings that only an older Kafka knows are left out of the validation, so that
		// they do not block other changes. They stay in the metadata log, in case the cluster is
		// rolled back.
		maps.DeleteFunc(proposed, func(key, _ string) bool { return config.Lookup(scopeOf(res.Type), key) == nil })
	}
	for _, v := range slices.Concat(changes, unlistedDeletions) {
		r := v.Record.(*metadata.ConfigRecord)
		if err := m.validateRecord(r, current[cordonedDirsKey], forwarded); err != nil {
			return err
		}
		if r.Value == nil {
			delete(proposed, r.Name)
		} else {
			proposed[r.Name] = *r.Value
		}
	}
	if err := m.validateResource(res, proposed, current); err != nil {
		return err
	}
	if !isNewTopic {
		return m.checkExists(res)
	}
	return nil
}

// validateRecord applies the rules that a setting's definition cannot express.
func (m *Manager) validateRecord(r *metadata.ConfigRecord, cordonedDirs string, forwarded bool) error {
	isBroker := r.ResourceType == Broker
	res := Resource{r.ResourceType, r.ResourceName}
	switch {
	case isBroker && r.Name == minISRKey && r.ResourceName != ClusterDefault && m.features.ELREnabled():
		return invalid(res,
			"all brokers must share one %s while eligible leader replicas are enabled; change the cluster-wide default instead",
			r.Name)
	case isBroker && r.Name == minISRKey && r.ResourceName == ClusterDefault && r.Value == nil && m.features.ELREnabled():
		return invalid(res, "eligible leader replicas need a cluster-wide %s; change its value instead of deleting it",
			r.Name)
	case isBroker && r.Name == cordonedDirsKey && !m.features.MetadataVersion().CordonedLogDirs():
		return invalid(res, "%s needs metadata.version %s; upgrade that feature first", r.Name, metadata.V4_3_IV0)
	case isBroker && r.Name == cordonedDirsKey && !forwarded && r.Value != nil && !isSubset(*r.Value, cordonedDirs):
		return invalid(res,
			"a controller can only remove directories from %s; send the request to the broker to add one", r.Name)
	case isBroker && !forwarded && r.Value != nil && config.DecidesAccess(r.Name):
		return invalid(res, "only the broker knows whether %s would take effect; send the request to it, or change the node's properties file", r.Name)
	case r.Value != nil && len(*r.Value) > maxValueBytes:
		return invalid(res, "the value of %s has %d bytes; use at most %d", r.Name, len(*r.Value), maxValueBytes)
	}
	return validatePolicySetting(r)
}

// isSubset reports whether every item of the comma-separated list is also in superset.
func isSubset(list, superset string) bool {
	allowed := strings.Split(superset, ",")
	for i := range allowed {
		allowed[i] = strings.TrimSpace(allowed[i])
	}
	for _, item := range splitNonEmpty(list) {
		if !slices.Contains(allowed, strings.TrimSpace(item)) {
			return false
		}
	}
	return true
}

func (m *Manager) validateResource(res Resource, proposed, current map[string]string) error {
	switch res.Type {
	case Topic:
		if res.Name == "" {
			return operation.Rejectf(kerr.InvalidRequest,
				"the topic name is empty; set defaults for all topics on the brokers instead")
		}
		if err := topicname.Validate(res.Name); err != nil {
			return err
		}
		return m.validateTopic(res, proposed, current)
	case Broker:
		if res.Name == ClusterDefault {
			return nil
		}
		if id, err := strconv.ParseInt(res.Name, 10, 32); err != nil || id < 0 {
			return operation.Rejectf(kerr.InvalidRequest,
				"%q is not a broker id; use a node.id, or an empty name for all brokers", res.Name)
		}
		return nil
	case ClientMetrics:
		return validateClientMetrics(res, proposed)
	case Group:
		if res.Name == "" {
			return operation.Rejectf(kerr.InvalidRequest,
				"the group id is empty; set defaults for all groups on the brokers instead")
		}
		return m.validateGroup(res, proposed)
	}
	return operation.Rejectf(kerr.InvalidRequest, "%s: the metadata log stores no settings for this resource type", res)
}

// parsedSettings holds a resource's own settings in canonical form, and looks up the inherited
// ones.
type parsedSettings struct {
	own       map[string]string
	inherited func(key string) string
}

// long returns a setting's numeric value, or math.MaxInt64 if it has none.
func (p parsedSettings) long(key string) int64 {
	n, err := strconv.ParseInt(strings.TrimSpace(p.text(key)), 10, 64)
	if err != nil {
		return math.MaxInt64
	}
	return n
}

func (p parsedSettings) text(key string) string {
	if v, ok := p.own[key]; ok {
		return v
	}
	return p.inherited(key)
}

// parse checks each setting against its definition. A setting without a definition is rejected with
// unknownCode.
func parse(res Resource, proposed map[string]string, unknownCode *kerr.Error) (map[string]string, error) {
	scope, names := scopeOf(res.Type), slices.Sorted(maps.Keys(proposed))
	for _, name := range names {
		if config.Lookup(scope, name) == nil {
			return nil, operation.Rejectf(unknownCode, "%s: setting %s is unknown; check its spelling", res, name)
		}
	}
	set := map[string]string{}
	for _, name := range names {
		v, err := config.Lookup(scope, name).Parse(proposed[name])
		if err != nil {
			return nil, invalid(res, "%v", err)
		}
		set[name] = v
	}
	return set, nil
}

func (m *Manager) validateTopic(res Resource, proposed, current map[string]string) error {
	set, err := parse(res, proposed, kerr.InvalidConfig)
	if err != nil {
		return err
	}
	p := parsedSettings{set, func(key string) string {
		v, _ := m.effective(res.Name, config.Lookup(config.ScopeTopic, key), func(string) (string, bool) { return "", false })
		if v == nil {
			return ""
		}
		return *v
	}}
	if low, high := p.long("min.compaction.lag.ms"), p.long("max.compaction.lag.ms"); low > high {
		return invalid(res, "min.compaction.lag.ms is %d, above max.compaction.lag.ms; use at most %d", low, high)
	}
	return m.validateRemoteStorage(res, p, current)
}

// validateRemoteStorage applies the rules of tiered storage (KIP-405, KIP-950).
func (m *Manager) validateRemoteStorage(res Resource, p parsedSettings, current map[string]string) error {
	if p.text("remote.storage.enable") != "true" {
		if strings.EqualFold(current["remote.storage.enable"], "true") && p.text("remote.log.delete.on.disable") != "true" {
			return invalid(res,
				"remote.storage.enable=false deletes the remote segments; confirm with remote.log.delete.on.disable=true, "+
					"or keep them and stop uploads with remote.log.copy.disable=true")
		}
		return nil
	}
	if !m.node.Bool("remote.log.storage.system.enable") {
		return invalid(res, "remote.storage.enable needs remote.log.storage.system.enable=true on all nodes")
	}
	if policy := p.text("cleanup.policy"); policy != "" && policy != "delete" {
		return invalid(res,
			"remote.storage.enable cannot be combined with cleanup.policy=%s; use cleanup.policy=delete", policy)
	}
	for _, unit := range []string{"bytes", "ms"} {
		if err := validateLocalRetention(res, p, unit); err != nil {
			return err
		}
	}
	return nil
}

// validateLocalRetention checks that the local retention fits the total retention and the upload
// lag. unit is "bytes" or "ms".
func validateLocalRetention(res Resource, p parsedSettings, unit string) error {
	const unlimited, sameAsTotal = -1, -2
	totalKey, localKey, lagKey := "retention."+unit, "local.retention."+unit, "remote.copy.lag."+unit
	total, local, lag := p.long(totalKey), p.long(localKey), p.long(lagKey)
	if total > unlimited && (local == unlimited || local > total) {
		return invalid(res, "%s=%d would keep local segments longer than %s allows; use at most %d", localKey, local,
			totalKey, total)
	}
	if local == sameAsTotal {
		local = total
	}
	if lag > 0 && local >= 0 && lag > local {
		return invalid(res, "%s=%d would delay uploads beyond %s; use at most %d", lagKey, lag, localKey, local)
	}
	if p.text("remote.log.copy.disable") == "true" && local != total {
		return invalid(res, "remote.log.copy.disable=true stops uploads, so %s must equal %s (%d), or be -2", localKey,
			totalKey, total)
	}
	return nil
}

// groupRange names a group setting (key) and the node settings that hold its lower and upper
// bounds. An empty name means no bound.
type groupRange struct{ key, low, high string }

var groupRanges = []groupRange{
	{"consumer.heartbeat.interval.ms", "group.consumer.min.heartbeat.interval.ms",
		"group.consumer.max.heartbeat.interval.ms"},
	{"consumer.session.timeout.ms", "group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms"},
	{"consumer.assignment.interval.ms", "group.consumer.min.assignment.interval.ms",
		"group.consumer.max.assignment.interval.ms"},
	{"share.heartbeat.interval.ms", "group.share.min.heartbeat.interval.ms", "group.share.max.heartbeat.interval.ms"},
	{"share.session.timeout.ms", "group.share.min.session.timeout.ms", "group.share.max.session.timeout.ms"},
	{"share.record.lock.duration.ms", "group.share.min.record.lock.duration.ms", "group.share.max.record.lock.duration.ms"},
	{"share.delivery.count.limit", "group.share.min.delivery.count.limit", "group.share.max.delivery.count.limit"},
	{"share.partition.max.record.locks", "group.share.min.partition.max.record.locks",
		"group.share.max.partition.max.record.locks"},
	{"share.assignment.interval.ms", "group.share.min.assignment.interval.ms", "group.share.max.assignment.interval.ms"},
	{"streams.heartbeat.interval.ms", "group.streams.min.heartbeat.interval.ms", "group.streams.max.heartbeat.interval.ms"},
	{"streams.session.timeout.ms", "group.streams.min.session.timeout.ms", "group.streams.max.session.timeout.ms"},
	{"streams.num.standby.replicas", "", "group.streams.max.standby.replicas"},
	{"streams.assignment.interval.ms", "group.streams.min.assignment.interval.ms",
		"group.streams.max.assignment.interval.ms"},
	{"streams.task.offset.interval.ms", "group.streams.min.task.offset.interval.ms", ""},
	{"streams.num.warmup.replicas", "", "group.streams.max.warmup.replicas"},
}

func (m *Manager) validateGroup(res Resource, proposed map[string]string) error {
	set, err := parse(res, proposed, kerr.InvalidConfig)
	if err != nil {
		return err
	}
	if tags, ok := proposed["streams.rack.aware.assignment.tags"]; ok {
		seen := map[string]bool{}
		for tag := range strings.SplitSeq(tags, ",") {
			tag = strings.TrimSpace(tag)
			if tag != "" && seen[tag] {
				return invalid(res, "streams.rack.aware.assignment.tags lists %s twice", tag)
			}
			seen[tag] = true
		}
	}
	p := parsedSettings{set, func(key string) string { return m.node.String("group." + key) }}
	for _, r := range groupRanges {
		if _, ok := set[r.key]; !ok {
			continue
		}
		v := p.long(r.key)
		switch {
		case r.low != "" && v < m.node.Long(r.low):
			return invalid(res, "%s is %d, below %s; use at least %d", r.key, v, r.low, m.node.Long(r.low))
		case r.high != "" && v > m.node.Long(r.high):
			return invalid(res, "%s is %d, above %s; use at most %d", r.key, v, r.high, m.node.Long(r.high))
		}
	}
	for _, groupType := range []string{"consumer", "share", "streams"} {
		session, heartbeat := groupType+".session.timeout.ms", groupType+".heartbeat.interval.ms"
		_, setsSession := set[session]
		_, setsHeartbeat := set[heartbeat]
		if (setsSession || setsHeartbeat) && p.long(session) <= p.long(heartbeat) {
			return invalid(res, "%s is %d, so sessions would expire between heartbeats; use more than %s (%d)", session,
				p.long(session), heartbeat, p.long(heartbeat))
		}
	}
	if name, ok := set["streams.assignor.name"]; ok && name != "sticky" {
		return invalid(res, "streams.assignor.name %q is unknown; use sticky", name)
	}
	if strings.HasPrefix(set["errors.deadletterqueue.topic.name"], "__") {
		return invalid(res,
			"errors.deadletterqueue.topic.name starts with __, which is reserved for internal topics; choose another name")
	}
	if name := set["errors.deadletterqueue.topic.name"]; name != "" && topicname.Validate(name) != nil {
		return invalid(res, "errors.deadletterqueue.topic.name %.300q cannot name a topic; use at most 249 of a-z, A-Z, 0-9, period, underscore and hyphen", name)
	}
	return nil
}

// clientSelectors are the client properties that a subscription can match (KIP-714).
var clientSelectors = []string{
	"client_instance_id", "client_id", "client_software_name", "client_software_version",
	"client_source_address", "client_source_port",
}

func validateClientMetrics(res Resource, proposed map[string]string) error {
	if res.Name == "" {
		return operation.Rejectf(kerr.InvalidRequest, "a client metrics subscription needs a name")
	}
	set, err := parse(res, proposed, kerr.InvalidRequest)
	if err != nil {
		return err
	}
	if v, ok := set["interval.ms"]; ok {
		if ms, _ := strconv.Atoi(v); ms < 100 || ms > 3600000 {
			return operation.Rejectf(kerr.InvalidRequest, "%s: interval.ms is %s; use 100 to 3600000", res, v)
		}
	}
	for _, item := range splitNonEmpty(set["match"]) {
		selector, value, ok := strings.Cut(item, "=")
		if !ok || value == "" || strings.Contains(value, "=") ||
			!slices.Contains(clientSelectors, strings.TrimSpace(selector)) {
			return invalid(res, "match item %q is invalid; use SELECTOR=REGEX with one of %s", item,
				strings.Join(clientSelectors, ", "))
		}
		if _, err := pattern.Size(strings.TrimSpace(value)); err != nil {
			return invalid(res, "match item %.200q is invalid: %v", item, err)
		}
	}
	return nil
}
