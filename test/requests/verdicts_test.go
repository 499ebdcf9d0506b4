package requests

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// verdictsFile has a line for each resource and set of keys, with a mark for each trial of values.
const verdictsFile = "testdata/SettingVerdicts.txt"

var verdictMarks = map[int16]string{kerr.None: ".", kerr.InvalidConfig.Code: "C", kerr.InvalidRequest.Code: "R"}

// settingTrials are requests that set the same keys of one resource.
type settingTrials struct {
	settingOwner
	keys   []string
	values [][]string // of each request, by key
}

type settingOwner struct {
	label string
	kind  int8
	name  string
}

func (s settingTrials) String() string { return s.label + " " + strings.Join(s.keys, "+") }

var (
	brokerOwners  = []settingOwner{{"broker", ofBroker, "1"}, {"default", ofBroker, ""}}
	settingOwners = map[config.Scope][]settingOwner{
		config.ScopeNode: brokerOwners, config.ScopeBrokerQuota: brokerOwners, config.ScopeTopic: {{"topic", ofTopic, "t"}},
		config.ScopeGroup: {{"group", 32, "g"}}, config.ScopeClientMetrics: {{"subscription", 16, "s"}},
	}
	wholeNumber = regexp.MustCompile(`-?\d+`)
)

// trialValues returns the usual suspects, and the neighbours of each number that bounds a setting.
func trialValues(d *config.Def) []string {
	values := []string{"-2", "-1", "0", "1", "", "x", "2147483647", "9223372036854775807", "9223372036854775808"}
	if d.Dynamic == config.ReadOnly {
		return values
	}
	if d.Type == config.TypeDouble {
		values = append(values, "0.5", "NaN")
	}
	bounds := wholeNumber.FindAllString(d.Valid, -1)
	if n, err := strconv.ParseInt(d.Default, 10, 32); err == nil {
		bounds = append(bounds, fmt.Sprint(n/2), fmt.Sprint(2*n))
	} else if !d.Null && !strings.HasPrefix(d.Name, "listener") {
		values = append(values, d.Default)
	}
	groupType, rest, _ := strings.Cut(strings.TrimPrefix(d.Name, "group."), ".")
	for _, side := range []string{".min.", ".max."} {
		if limit := config.Lookup(config.ScopeNode, "group."+groupType+side+strings.TrimPrefix(rest, "num.")); limit != nil {
			bounds = append(bounds, limit.Default)
		}
	}
	for _, bound := range bounds {
		n, _ := strconv.ParseInt(bound, 10, 64)
		values = append(values, fmt.Sprint(n-1), bound, fmt.Sprint(n+1))
	}
	slices.Sort(values)
	return slices.Compact(values)
}

// limitingKeys are tried together, in every combination of the values.
var limitingKeys = []struct {
	scope        config.Scope
	keys, values string
}{
	{config.ScopeNode, "log.retention.ms log.local.retention.ms log.remote.copy.lag.ms", "-2 -1 0 100 101"},
	{config.ScopeNode, "log.retention.bytes log.local.retention.bytes log.remote.copy.lag.bytes", "-2 -1 0 100 101"},
	{config.ScopeNode, "log.cleaner.min.compaction.lag.ms log.cleaner.max.compaction.lag.ms", "0 100 101"},
	{config.ScopeNode, "log.cleaner.threads log.cleaner.dedupe.buffer.size", "1 2 1048576 1048577 2097153 2097154"},
	{config.ScopeNode, "log.roll.ms log.roll.jitter.ms", "0 100 101"},
	{config.ScopeNode, "log.segment.bytes message.max.bytes", "1048576 2097152"},
	{config.ScopeNode, "max.connections.per.ip max.connections.per.ip.overrides", "0 1 127.0.0.1:0 127.0.0.1:5"},
	{config.ScopeNode, "max.connections listener.name.plaintext.max.connections", "0 100"},
	{config.ScopeNode, "num.network.threads listener.name.plaintext.num.network.threads", "1 6 7"},
	{config.ScopeTopic, "retention.ms local.retention.ms remote.copy.lag.ms", "-2 -1 0 100 101"},
	{config.ScopeTopic, "retention.bytes local.retention.bytes remote.copy.lag.bytes", "-2 -1 0 100 101"},
	{config.ScopeTopic, "min.compaction.lag.ms max.compaction.lag.ms", "0 100 101"},
	{config.ScopeTopic, "segment.ms segment.jitter.ms", "0 100 101"},
	{config.ScopeTopic, "remote.storage.enable remote.log.copy.disable remote.log.delete.on.disable", "true false"},
	{config.ScopeGroup, "consumer.session.timeout.ms consumer.heartbeat.interval.ms", "5000 15000 45000"},
	{config.ScopeGroup, "share.session.timeout.ms share.heartbeat.interval.ms", "5000 15000 45000"},
	{config.ScopeGroup, "streams.session.timeout.ms streams.heartbeat.interval.ms", "5000 15000 45000"},
}

func combinations(values []string, n int) (all [][]string) {
	if n == 0 {
		return [][]string{nil}
	}
	for _, start := range combinations(values, n-1) {
		for _, value := range values {
			all = append(all, append(slices.Clone(start), value))
		}
	}
	return all
}

// allSettingTrials generates the trials from the table of settings.
func allSettingTrials() (all []settingTrials, settings int) {
	add := func(scope config.Scope, values []string, keys ...string) {
		for _, owner := range settingOwners[scope] {
			all = append(all, settingTrials{owner, keys, combinations(values, len(keys))})
		}
	}
	for scope := range settingOwners {
		for _, d := range config.Defs(scope) {
			if d.Doc == "" || scope != config.ScopeNode { // of a node's settings, only Ottla's own have one
				add(scope, trialValues(d), d.Name)
				settings++
			}
		}
	}
	for _, key := range []string{"max.connections", "max.connection.creation.rate", "num.network.threads"} {
		for _, listener := range []string{"PLAINTEXT", "CONTROLLER", "ABSENT"} {
			add(config.ScopeNode, trialValues(config.BrokerDef(key)), config.ListenerKey(listener, key))
		}
	}
	for _, l := range limitingKeys {
		add(l.scope, strings.Fields(l.values), strings.Fields(l.keys)...)
	}
	slices.SortFunc(all, func(a, b settingTrials) int { return strings.Compare(a.String(), b.String()) })
	return all, settings
}

// verdicts has each request validated, so that none changes the node.
func (s settingTrials) verdicts(p *peer) string {
	var marks strings.Builder
	for _, values := range s.values {
		resource := protocol.IncrementalAlterConfigsRequestAlterConfigsResource{ResourceType: s.kind, ResourceName: s.name}
		for i, key := range s.keys {
			resource.Configs = append(resource.Configs, protocol.IncrementalAlterConfigsRequestAlterableConfig{Name: key, Value: &values[i]})
		}
		req := &protocol.IncrementalAlterConfigsRequest{ValidateOnly: true}
		req.Resources = append(req.Resources, resource)
		mark, isUsual := verdictMarks[ask[*protocol.IncrementalAlterConfigsResponse](p, 1, req).Responses[0].ErrorCode]
		if !isUsual {
			mark = "?"
		}
		marks.WriteString(mark)
	}
	return marks.String()
}

// deliberateVerdicts are the trials in which Ottla differs from Kafka.
var deliberateVerdicts = []struct {
	trial   *regexp.Regexp
	accepts bool
	reason  string
}{
	{regexp.MustCompile(`=NaN$`), false, "NaN passes each of Kafka's range checks"},
	{regexp.MustCompile(` log.flush.interval.ms=-`), false, "Kafka stores it, and then fails to apply its broker settings"},
	{regexp.MustCompile(` (super.users|allow.everyone.if.no.acl.found)=`), false, "Kafka stores it as an unknown key, without effect"},
	{regexp.MustCompile(`(\.class|metric.reporters)=x$`), true, "Ottla cannot know Kafka's class path"},
}

func TestSettingVerdicts(t *testing.T) {
	onlyOurs(t)
	file, err := os.ReadFile(verdictsFile)
	if err != nil {
		t.Fatal(err)
	}
	recorded := map[string]string{}
	for line := range strings.Lines(string(file)) {
		name, marks, _ := strings.Cut(strings.TrimSpace(line), "\t")
		recorded[name] = marks
	}
	n := start(t)
	n.create("t", 1)
	all, settings := allSettingTrials()
	requests, differences := 0, map[string]int{}
	p := n.dial()
	for _, s := range all {
		ours, theirs := s.verdicts(p), recorded[s.String()]
		if len(ours) != len(theirs) {
			t.Fatalf("%s has other trials than %s; run TestSettingVerdictsOfKafka with -tags interop and -rewrite", s, verdictsFile)
		}
		requests += len(ours)
		for i, values := range s.values {
			if ours[i] == theirs[i] {
				continue
			}
			trial := s.String() + "=" + strings.Join(values, "+")
			reason := reasonToDiffer(trial, ours[i] == '.')
			differences[reason]++
			if reason == "" {
				t.Errorf("%s: got %c, and Kafka %c", trial, ours[i], theirs[i])
			}
		}
	}
	t.Logf("%d settings, %d requests, differences: %v", settings, requests, differences)
	is(t, "kinds of differences", len(differences), len(deliberateVerdicts))
}

func reasonToDiffer(trial string, accepts bool) string {
	for _, d := range deliberateVerdicts {
		if d.accepts == accepts && d.trial.MatchString(trial) {
			return d.reason
		}
	}
	return ""
}
