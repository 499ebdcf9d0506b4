package config

import (
	_ "embed"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
)

// Synonym is a node setting from which a topic setting takes its value when the topic has none of its own.
type Synonym struct {
	NodeKey    string
	Multiplier int64 // from the node key's unit to the topic key's
}

//go:embed synonyms.tsv
var synonymsText string

var loadSynonyms = sync.OnceValue(func() map[string][]Synonym {
	m := map[string][]Synonym{}
	for line := range strings.Lines(synonymsText) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		c := strings.Split(strings.TrimRight(line, "\n"), "\t")
		factor, _ := strconv.ParseInt(c[2], 10, 64)
		m[c[0]] = append(m[c[0]], Synonym{c[1], factor})
	}
	return m
})

// TopicSynonyms lists the node settings behind a topic setting, strongest first.
func TopicSynonyms(topicKey string) []Synonym { return loadSynonyms()[topicKey] }

// OfLogs returns all that a topic's logs take from the node: the defaults of the topic settings, and the expiry of
// producers. A change of any other node setting leaves the logs as they are.
func (l Layers) OfLogs() map[string]string {
	const producerExpiry = "producer.id.expiration.ms"
	values := map[string]string{}
	values[producerExpiry], _ = l.Lookup(producerExpiry)
	for key := range loadSynonyms() {
		values[key] = Topic{Layers: l}.String(key)
	}
	return values
}

// Topic is the effective configuration of one topic: its own settings over the node's.
type Topic struct {
	Name   string // empty for the defaults of a user's topic
	Layers Layers
	Own    map[string]string
}

// Lookup returns the effective text of a topic setting and whether it is not null.
func (t Topic) Lookup(key string) (string, bool) {
	if v, ok := t.Own[key]; ok {
		return canonicalTopicValue(key, v), true
	}
	if v, ok := StateDefault(t.Name, key); ok {
		return v, true
	}
	synonyms := TopicSynonyms(key)
	for _, s := range synonyms { // a stronger key that is given wins over a weaker one's default
		if t.Layers.Given(s.NodeKey) {
			if v, ok := t.Layers.Lookup(s.NodeKey); ok {
				return s.Convert(v), true
			}
		}
	}
	for _, s := range synonyms {
		if v, ok := t.Layers.Node.Lookup(s.NodeKey); ok {
			return s.Convert(v), true
		}
	}
	d := Lookup(ScopeTopic, key)
	if d == nil {
		panic("config: no topic setting is called " + key)
	}
	return d.Default, !d.Null
}

// canonicalTopicValue normalises a stored value: the metadata log keeps the client's blanks and
// letter case. A value that only an older Kafka allowed, such as a small segment.bytes, stays.
func canonicalTopicValue(key, stored string) string {
	if d := Lookup(ScopeTopic, key); d != nil {
		return d.Canonical(stored)
	}
	return Trim(stored)
}

// Convert turns a value of the node setting, such as log.retention.hours, into the topic setting's unit.
func (s Synonym) Convert(v string) string {
	if s.Multiplier == 1 {
		return v
	}
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil {
		return v
	}
	if n < 0 { // -1 hours is no limit, not minus an hour
		return "-1"
	}
	return strconv.FormatInt(n*s.Multiplier, 10)
}

// String returns the text of a topic setting.
func (t Topic) String(key string) string { v, _ := t.Lookup(key); return v }

// Long returns a whole number.
func (t Topic) Long(key string) int64 {
	v, _ := t.Lookup(key)
	n, _ := strconv.ParseInt(v, 10, 64)
	return n
}

// Duration returns a setting whose name ends with its unit, at most duration.Forever.
func (t Topic) Duration(key string) time.Duration { return duration.Of(t.Long(key), mustHaveUnit(key)) }

// Int returns a whole number.
func (t Topic) Int(key string) int { return int(t.Long(key)) }

// Bool returns a truth value.
func (t Topic) Bool(key string) bool { return t.String(key) == "true" }

// Double returns a floating-point number.
func (t Topic) Double(key string) float64 {
	v, _ := t.Lookup(key)
	f, _ := strconv.ParseFloat(v, 64)
	return f
}

// List returns the elements of a list setting.
func (t Topic) List(key string) []string { return splitList(t.String(key)) }
