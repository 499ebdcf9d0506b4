package serve

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
)

// overrides returns the entries of the environment variables that change the node's effective settings. Kafka's
// start script ignores them, so they may have been forgotten.
func (s settings) overrides() []config.Entry {
	differing := s.differingVariables()
	if len(differing) == 0 {
		return nil
	}
	with, errWith := config.Load(s.path, s.text, s.more...)
	without, errWithout := config.Load(s.path, s.text, slices.DeleteFunc(slices.Clone(s.more), isVariable)...)
	if errWith != nil || errWithout != nil {
		return differing // there are no effective settings to compare
	}
	return slices.DeleteFunc(differing, func(e config.Entry) bool { return effect(with, e.Key) == effect(without, e.Key) })
}

// effect returns, as text, what a node makes of a setting, after config providers, synonyms and derived defaults.
// For example, log.dir has no effect beside log.dirs.
func effect(n *config.Node, key string) string {
	switch key {
	case "node.id", "broker.id":
		return fmt.Sprint(n.NodeID)
	case "log.dir", "log.dirs":
		return strings.Join(n.LogDirs, ",")
	case "metadata.log.dir":
		return n.MetadataLogDir
	case "advertised.listeners":
		return fmt.Sprint(n.AdvertisedListeners)
	case "inter.broker.listener.name":
		return n.InterBrokerListener
	}
	for _, topicKey := range []string{"retention.ms", "segment.ms", "segment.jitter.ms"} { // which have several units
		if slices.ContainsFunc(config.TopicSynonyms(topicKey), func(s config.Synonym) bool { return s.NodeKey == key }) {
			value, _ := config.Topic{Layers: config.Layers{Node: n}}.Lookup(topicKey)
			return value
		}
	}
	if value, isSet := n.Lookup(key); isSet {
		return "=" + value
	}
	if e, isGiven := n.Given(key); isGiven { // with a listener's or a plugin's prefix
		return "=" + config.Trim(e.Value)
	}
	return ""
}

// differingVariables returns the entries of the environment variables that give a setting another text than the file
// does, or another value than its default if the file lacks it.
func (s settings) differingVariables() (changing []config.Entry) {
	if s.path == "" {
		return nil
	}
	inFile, inForce := map[string]config.Entry{}, map[string]config.Entry{}
	entries, _ := config.ParseProperties(s.path, s.text) // config.Load reports the problems
	for _, e := range entries {
		inFile[e.Key] = e
	}
	for _, e := range s.more {
		inForce[e.Key] = e
	}
	for key, e := range inForce {
		old, isInFile := inFile[key]
		changes := config.ChangesDefault(e)
		if isInFile {
			changes = config.Trim(old.Value) != config.Trim(e.Value)
		}
		if isVariable(e) && changes {
			changing = append(changing, e)
		}
	}
	slices.SortFunc(changing, func(a, b config.Entry) int { return strings.Compare(a.File, b.File) })
	return changing
}

// variablePlace precedes the name of a variable in config.Entry.File.
const variablePlace = "environment variable "

func isVariable(e config.Entry) bool { return strings.HasPrefix(e.File, variablePlace) }

func variableOf(e config.Entry) string { return strings.TrimPrefix(e.File, variablePlace) }

// Variable is an environment variable that changes the setting Key.
type Variable struct{ Name, Key string }

// forgottenVariables returns the variables that kafka-server-start.sh ignores, although they would change a setting.
func (s settings) forgottenVariables() (variables []Variable) {
	for _, e := range s.overrides() {
		variables = append(variables, Variable{variableOf(e), e.Key})
	}
	return variables
}

func (s settings) logOverrides(log *slog.Logger) {
	var ignored []string
	for _, v := range s.ignoredVariables {
		ignored = append(ignored, v.Name)
	}
	if len(ignored) > 0 {
		log.Warn("Environment variables are not taken as settings; to apply them, write them into the file or start with ottla server",
			"variables", strings.Join(ignored, ","), "file", s.path)
	}
	for _, e := range s.overrides() {
		log.Info("An environment variable overrides the configuration file", "variable", variableOf(e), "key", e.Key, "file", s.path)
	}
}
