package configs

import (
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/timeline"
)

// withFiles returns the manager of a controller whose file has a line, after brokers 1, 2, … have registered.
func withFiles(t *testing.T, ownLine string, files ...string) *Manager {
	t.Helper()
	node, err := config.Load("controller.properties", []byte("process.roles=controller\nnode.id=100\nlisteners=CONTROLLER://localhost:9093\n"+
		"controller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=localhost:9093\n"+ownLine))
	if err != nil {
		t.Fatal(err)
	}
	m := New(slog.New(slog.DiscardHandler), timeline.NewRegistry(), node, 100, nil, nil)
	for i, file := range files {
		m.ReplayBrokerFile(int32(i+1), file)
	}
	return m
}

func (m *Manager) store(res Resource, key, value string) {
	m.Replay(Record(res, key, value, true).Record.(*metadata.ConfigRecord))
}

func TestNoBrokersFileTurnsOnUncleanElections(t *testing.T) {
	const on = `{"unclean.leader.election.enable": "true"}`
	if withFiles(t, "", on, on).UncleanElectionEnabled("t") {
		t.Error("the brokers' files count")
	}
	if !withFiles(t, "unclean.leader.election.enable=true", "{}").UncleanElectionEnabled("t") {
		t.Error("the controller's file does not count")
	}
}

func TestAFileWithoutAnEarlierOneIsComparedWithTheOtherBrokers(t *testing.T) {
	const (
		second  = `{"log.retention.ms": "1000"}`
		hour    = `{"log.retention.hours": "1"}`
		day     = `{"log.retention.hours": "24"}`
		compact = `{"log.cleanup.policy": "compact"}`
		unknown = ""
	)
	for name, c := range map[string]struct {
		files      []string // broker 3 registers
		file, want string
		isRunning  bool
	}{
		"a new broker":              {files: []string{hour}, file: second, want: "retention.ms=3600000"},
		"the longest counts":        {files: []string{hour, day}, file: hour, want: "retention.ms=86400000"},
		"beside an unknown file":    {files: []string{unknown, hour}, file: second, want: "retention.ms=-1"},
		"an unknown earlier file":   {files: []string{hour, hour, unknown}, file: second, want: "retention.ms=3600000"},
		"a size limit":              {files: []string{"{}"}, file: `{"log.retention.bytes": "1"}`, want: "retention.bytes=-1"},
		"another policy":            {files: []string{"{}"}, file: compact, want: "cleanup.policy=delete"},
		"a running broker's policy": {files: []string{"{}", "{}", unknown}, file: compact, isRunning: true},
		"the same file":             {files: []string{hour}, file: hour},
		"a longer retention":        {files: []string{hour}, file: day},
		"its own earlier file":      {files: []string{day, day, hour}, file: hour},
		"no known file":             {files: []string{unknown}, file: second},
		"the first broker":          {file: second},
	} {
		m := withFiles(t, "", c.files...)
		m.store(Resource{Broker, ClusterDefault}, config.ProtectedTopicsKey, "orders")
		pins := m.PinInherited(3, c.file, c.isRunning, slices.Values([]string{"logs", "orders"}), 10)
		if got := strings.Join(Describe(pins), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestTheSafestFileCountsUntilItsBrokerIsUnregistered(t *testing.T) {
	const lifetime, factor = "delegation.token.max.lifetime.ms", "default.replication.factor"
	m := withFiles(t, "", `{"`+lifetime+`": "900", "`+factor+`": "10"}`, `{"`+lifetime+`": "1000", "`+factor+`": "3"}`)
	if got := []int64{m.Decide(lifetime, 5), m.Decide(factor, 1)}; !slices.Equal(got, []int64{900, 10}) {
		t.Errorf("with both brokers: %v", got)
	}
	m.ForgetBrokerFile(1)
	if got := []int64{m.Decide(lifetime, 5), m.Decide(factor, 1)}; !slices.Equal(got, []int64{1000, 3}) {
		t.Errorf("with broker 2: %v", got)
	}
}

func TestOnlyANewClustersMinISRIsRaised(t *testing.T) {
	const two, three = `{"min.insync.replicas": "2"}`, `{"min.insync.replicas": "3"}`
	for name, c := range map[string]struct {
		own, stored, file string
		earlier           []string
		isRaised          bool
	}{
		"the first broker":           {"", "1", two, nil, true},
		"a higher value":             {"", "2", three, []string{two}, true},
		"a lower value":              {"", "3", two, []string{three}, false},
		"the controller's own value": {"min.insync.replicas=1", "1", two, nil, false},
		"a value set since":          {"", "1", two, []string{two}, false},
		"an earlier release":         {"", "1", two, []string{""}, false},
		"no cluster-wide value":      {"", "", two, nil, false},
	} {
		m := withFiles(t, c.own, c.earlier...)
		if c.stored != "" {
			m.store(Resource{Broker, ClusterDefault}, minISRKey, c.stored)
		}
		if records := m.AdoptMinISR(c.file); (len(records) > 0) != c.isRaised {
			t.Errorf("%s: got %v", name, Describe(records))
		}
	}
}

func TestProtectionHoldsAgainstDefaults(t *testing.T) {
	const hour, unknown = `{"log.retention.hours": "1"}`, ""
	all, first := Resource{Broker, ClusterDefault}, Resource{Broker, "1"}
	orders := Resource{Topic, "orders"}
	for name, c := range map[string]struct {
		files     []string
		storedIn  Resource
		stored    string
		res       Resource
		change    string // a key alone is a removal
		isAllowed bool
	}{
		"a lower default":              {files: []string{"{}"}, res: all, change: "log.retention.ms=1000"},
		"on one broker":                {files: []string{"{}"}, res: first, change: "log.retention.bytes=1000"},
		"another policy":               {files: []string{"{}"}, res: all, change: "log.cleanup.policy=compact"},
		"above the files":              {files: []string{hour, hour}, res: all, change: "log.retention.ms=3600001", isAllowed: true},
		"above only one file":          {files: []string{hour, "{}"}, res: all, change: "log.retention.ms=3600001"},
		"beside an unknown file":       {files: []string{hour, unknown}, res: all, change: "log.retention.ms=3600001"},
		"unlimited":                    {files: []string{unknown}, res: all, change: "log.retention.ms=-1", isAllowed: true},
		"another setting":              {files: []string{unknown}, res: all, change: "log.cleaner.threads=2", isAllowed: true},
		"back to a shorter file":       {[]string{hour}, all, "log.retention.ms=7200000", all, "log.retention.ms", false},
		"back to an unknown file":      {[]string{unknown}, all, "log.retention.ms=1000", all, "log.retention.ms", false},
		"back to a longer file":        {[]string{hour}, all, "log.retention.ms=1000", all, "log.retention.ms", true},
		"the topic has its own":        {[]string{"{}"}, orders, "retention.ms=5000", all, "log.retention.ms=1000", true},
		"the topic is only compacted":  {[]string{"{}"}, orders, "cleanup.policy=compact", all, "log.retention.ms=1000", true},
		"writing the inherited value":  {files: []string{"{}"}, res: orders, change: "cleanup.policy=delete", isAllowed: true},
		"writing it beside Kafka":      {files: []string{"{}", unknown}, res: orders, change: "cleanup.policy=delete"},
		"writing what one file denies": {files: []string{"{}", `{"log.cleanup.policy": "compact"}`}, res: orders, change: "cleanup.policy=delete"},
		"removing the same value":      {[]string{hour}, orders, "retention.ms=3600000", orders, "retention.ms", true},
		"removing another value":       {[]string{hour}, orders, "retention.ms=3600001", orders, "retention.ms", false},
	} {
		m := withFiles(t, "", c.files...)
		m.store(all, config.ProtectedTopicsKey, "orders")
		if key, value, isSet := strings.Cut(c.stored, "="); isSet {
			m.store(c.storedIn, key, value)
		}
		key, value, isSet := strings.Cut(c.change, "=")
		err := m.CheckPolicy(c.res, []metadata.Versioned{Record(c.res, key, value, isSet)}, nil, slices.Values([]string{"logs", "orders"}))
		if (err == nil) != c.isAllowed {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// A pin would become the topic's own setting, and so delete the state that no default may delete.
func TestNoDefaultIsPinnedOnTheClustersState(t *testing.T) {
	m := withFiles(t, "", `{"log.retention.bytes": "1000"}`)
	m.store(Resource{Broker, ClusterDefault}, config.ProtectedTopicsKey, ".*")
	pins := m.PinInherited(1, `{"log.retention.bytes": "1"}`, false, slices.Values([]string{"__share_group_state", "orders"}), 10)
	if len(pins) != 1 {
		t.Errorf("the pins are %v", Describe(pins))
	}
}

// Brokers register, change their files, go back to Kafka and are unregistered. No earlier registration may leave a trace.
func TestOnlyEachBrokersLastRegistrationCounts(t *testing.T) {
	files := []string{
		"", "{}", `{"min.insync.replicas": "2", "delete.topic.enable": "false"}`, `{"min.insync.replicas": "3", "log.retention.hours": "1"}`,
		`{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "log.retention.hours": "-1"}`,
	}
	const brokers = 3
	describe := func(m *Manager) string {
		broker, isOff := m.TurnedOffBy("delete.topic.enable")
		text := fmt.Sprint("min ISR ", m.MinISR("t"), ", no deletions ", isOff, " at broker ", broker)
		for id := range int32(brokers) {
			text += fmt.Sprint("; known ", m.KnowsFile(id), ", authorizer ", m.HasAuthorizer(id))
		}
		return text
	}
	random := rand.New(rand.NewPCG(1, 1))
	m, last := withFiles(t, ""), map[int32]string{}
	for step := range 200 {
		id := random.Int32N(brokers)
		if random.IntN(4) == 0 {
			m.ForgetBrokerFile(id)
			delete(last, id)
		} else {
			last[id] = files[random.IntN(len(files))]
			m.ReplayBrokerFile(id, last[id])
		}
		fresh := withFiles(t, "")
		for _, id := range slices.Sorted(maps.Keys(last)) {
			fresh.ReplayBrokerFile(id, last[id])
		}
		if got, want := describe(m), describe(fresh); got != want {
			t.Fatalf("after step %d at broker %d: %s, but a controller that starts now has %s", step, id, got, want)
		}
	}
}

// A broker registers again until no pin is left. Each form of cleanup.policy that deletes needs both limits pinned.
func TestEachPinIsInOneBatchOfAtMostTheLimit(t *testing.T) {
	const file = `{"log.retention.ms": "1000", "log.retention.bytes": "1"}`
	deletes := map[string]bool{"delete": true, "compact,delete": true, "delete,compact": true, "compact, delete": true, "compact": false, "": false}
	policies := slices.Sorted(maps.Keys(deletes))
	for limit := 1; limit <= 2*len(policies); limit++ {
		m := withFiles(t, "", "{}")
		m.store(Resource{Broker, ClusterDefault}, config.ProtectedTopicsKey, ".*")
		var topics []string
		for _, policy := range policies {
			topics = append(topics, "t"+policy)
			m.store(Resource{Topic, "t" + policy}, "cleanup.policy", policy)
		}
		pinned := map[string]int{}
		for range 2*len(policies) + 1 {
			pins := m.PinInherited(1, file, false, slices.Values(topics), limit)
			if len(pins) > limit {
				t.Fatalf("a batch of at most %d records has %d", limit, len(pins))
			}
			for _, pin := range pins {
				r := pin.Record.(*metadata.ConfigRecord)
				m.Replay(r)
				pinned[r.ResourceName]++
			}
		}
		for policy, isDeleting := range deletes {
			if got := pinned["t"+policy]; got != map[bool]int{true: 2}[isDeleting] {
				t.Errorf("in batches of %d, a protected topic with cleanup.policy=%s has got %d pins", limit, policy, got)
			}
		}
	}
}
