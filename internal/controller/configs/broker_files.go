package configs

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/metadata"
)

// Some settings stand in a broker's file although the controller decides them. For example, the brokers' files say
// delete.topic.enable=false, and the file of a dedicated controller says nothing. A broker therefore registers with
// these settings, and they count unless the controller's own file names them. The registration's record keeps them,
// so the next active controller knows them from its first request on.

const authorizerKey = "authorizer.class.name"

// safest has the settings that count from the brokers' files. Each function chooses among the brokers' values.
// A setting that can lose records, such as unclean.leader.election.enable, does not belong here: a line that has
// had no effect for years would get one with an upgrade.
var safest = map[string]func(values []string) (value string, counts bool){
	minISRKey:                          highest,
	"default.replication.factor":       highest,
	"num.partitions":                   highest,
	"delegation.token.max.lifetime.ms": lowest,
	"delegation.token.expiry.time.ms":  lowest,
	"delete.topic.enable":              offIfAny,
	"auto.leader.rebalance.enable":     offIfAny,
}

func highest(values []string) (string, bool) {
	return slices.MaxFunc(values, compareNumbers), true
}
func lowest(values []string) (string, bool) {
	return slices.MinFunc(values, compareNumbers), true
}

func offIfAny(values []string) (string, bool) {
	return "false", slices.Contains(values, "false")
}

func compareNumbers(a, b string) int { return cmp.Compare(number(a), number(b)) }

// number parses a value that its setting's definition has accepted.
func number(value string) int64 {
	n, _ := strconv.ParseInt(value, 10, 64)
	return n
}

// fileKeys returns the settings with which a broker registers. Beside those that the controller decides, they are
// the defaults that protected topics inherit, and the authorizer.
func fileKeys() []string {
	keys := append(slices.Collect(maps.Keys(safest)), authorizerKey)
	for _, key := range inheritedKeys {
		for _, synonym := range config.TopicSynonyms(key) {
			keys = append(keys, synonym.NodeKey)
		}
	}
	return keys
}

// EncodeFile returns what a broker tells the controller of its file: a JSON object with the settings that it names.
func EncodeFile(node *config.Node) string {
	file := map[string]string{}
	for _, key := range fileKeys() {
		if e, isGiven := node.Given(key); isGiven {
			file[key] = e.Value
		}
	}
	text, _ := json.Marshal(file) // a map of strings always encodes
	return string(text)
}

// brokerFile has canonical values. It is nil for a broker that has not told its file, as Kafka's do not.
type brokerFile map[string]string

// decodeFile returns nil for a text that it cannot read. It skips the settings that only a later release knows.
func decodeFile(text string) brokerFile {
	var given map[string]string
	if err := json.Unmarshal([]byte(text), &given); err != nil {
		return nil
	}
	file := brokerFile{}
	for _, key := range fileKeys() {
		value, isGiven := given[key]
		if !isGiven {
			continue
		}
		def := config.Lookup(config.ScopeNode, key)
		if _, err := def.Parse(value); err != nil {
			return nil
		}
		file[key] = def.Canonical(value)
	}
	return file
}

// ReplayBrokerFile notes the file with which a broker has registered. text is "" if the registration has none.
func (m *Manager) ReplayBrokerFile(broker int32, text string) {
	m.files.Put(broker, decodeFile(text))
	m.chooseFromFiles()
}

// ForgetBrokerFile drops the file of a broker that is unregistered.
func (m *Manager) ForgetBrokerFile(broker int32) {
	m.files.Delete(broker)
	m.chooseFromFiles()
}

// chooseFromFiles runs once for each registration, because an election reads its result for each partition.
func (m *Manager) chooseFromFiles() {
	named := map[string][]string{}
	for _, file := range m.files.All() {
		for key, value := range file {
			named[key] = append(named[key], value)
		}
	}
	chosen := brokerFile{}
	for key, choose := range safest {
		if len(named[key]) == 0 {
			continue
		}
		if value, counts := choose(named[key]); counts {
			chosen[key] = value
		}
	}
	m.chosen.Set(chosen)
}

// KnowsFile reports whether a broker's registration has its file.
func (m *Manager) KnowsFile(broker int32) bool {
	file, _ := m.files.Get(broker)
	return file != nil
}

// HasAuthorizer reports whether a broker's file names an authorizer.
func (m *Manager) HasAuthorizer(broker int32) bool {
	file, _ := m.files.Get(broker)
	return file[authorizerKey] != ""
}

// fromBrokers returns the value that the brokers' files give a setting which this controller's file does not name.
func (m *Manager) fromBrokers(key string) (string, bool) {
	value, isChosen := m.chosen.Get()[key]
	if !isChosen {
		return "", false
	}
	_, isGiven := m.node.Given(key)
	return value, !isGiven
}

// static returns the value of a setting in this controller's file, or else in the brokers'.
func (m *Manager) static(key string) (string, bool) {
	if e, isGiven := m.node.Given(key); isGiven {
		return e.Value, true
	}
	return m.fromBrokers(key)
}

// Decide returns the number that counts for a setting. own is the value in this controller's configuration.
func (m *Manager) Decide(key string, own int64) int64 {
	if value, counts := m.fromBrokers(key); counts {
		return number(value)
	}
	return own
}

// TurnedOffBy returns a broker whose file turns off a setting that this controller's file does not name.
func (m *Manager) TurnedOffBy(key string) (broker int32, isOff bool) {
	if _, counts := m.fromBrokers(key); !counts {
		return 0, false
	}
	for id, file := range m.files.All() {
		if file[key] == "false" {
			return id, true
		}
	}
	return 0, false
}

// AdoptMinISR returns the record that raises the cluster-wide min.insync.replicas to the value in the file of a new
// broker. Call it only while the cluster has no topic.
//
// The first active controller stores a value before any broker has registered (KIP-966), and that value hides the
// brokers' files. It is replaced only while it is still what the files have made it, since any other may be deliberate.
func (m *Manager) AdoptMinISR(fileText string) []metadata.Versioned {
	if _, isGiven := m.node.Given(minISRKey); isGiven {
		return nil
	}
	for _, file := range m.files.All() {
		if file == nil {
			return nil // Kafka or an earlier release has run this cluster
		}
	}
	allBrokers, wanted := Resource{Broker, ClusterDefault}, decodeFile(fileText)[minISRKey]
	stored := m.Stored(allBrokers, minISRKey)
	if stored != m.staticMinISR() || number(wanted) <= number(stored) {
		return nil
	}
	return []metadata.Versioned{Record(allBrokers, minISRKey, wanted, true)}
}

func (m *Manager) staticMinISR() string {
	return strconv.FormatInt(m.Decide(minISRKey, int64(m.node.Int(minISRKey))), 10)
}
