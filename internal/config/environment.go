package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// notSettings are variables that Kafka's container image uses for the JVM and its logs, not for the server.
var notSettings = map[string]bool{
	"KAFKA_VERSION": true, "KAFKA_HEAP_OPTS": true, "KAFKA_LOG4J_OPTS": true, "KAFKA_OPTS": true, "KAFKA_JMX_OPTS": true,
	"KAFKA_JVM_PERFORMANCE_OPTS": true, "KAFKA_GC_LOG_OPTS": true, "KAFKA_LOG4J_ROOT_LOGLEVEL": true,
	"KAFKA_LOG4J_LOGGERS": true, "KAFKA_TOOLS_LOG4J_LOGLEVEL": true, "KAFKA_JMX_HOSTNAME": true,
}

// FromEnvironment turns KAFKA_* variables ("NAME=value") into entries, sorted by key, as Kafka's container image does:
// the prefix goes, letters become small, ___ becomes -, __ becomes _, _ becomes a dot.
func FromEnvironment(environ []string) []Entry {
	var entries []Entry
	for _, kv := range environ {
		name, value, _ := strings.Cut(kv, "=")
		if rest, ok := strings.CutPrefix(name, "KAFKA_"); ok && !notSettings[name] {
			entries = append(entries, FromVariable(name, strings.NewReplacer("___", "-", "__", "_", "_", ".").Replace(Lower(rest)), value))
		}
	}
	slices.SortStableFunc(entries, func(a, b Entry) int { return strings.Compare(a.Key, b.Key) })
	return entries
}

// FromVariable returns the entry that an environment variable gives a key. Container images write
// the value into a properties file, so backslashes escape characters and continue lines.
//
// There are two exceptions. A path is taken as it is. And a line break without a backslash, at which
// Kafka would end the value, is kept, unless that could give a client another identity.
func FromVariable(name, key, value string) Entry {
	e := Entry{Key: key, Value: value, File: "environment variable " + name}
	if slices.ContainsFunc([]string{".dir", ".dirs", ".location", ".file", ".filename"}, func(s string) bool { return strings.HasSuffix(key, s) }) {
		return e
	}
	var lines []string
	for rest := value; rest != ""; {
		var line string
		line, rest = cutLogicalLine(rest)
		parsed, problems := ParseProperties("", []byte("key="+line))
		if e.Err = errors.Join(problems...); e.Err != nil {
			return e
		}
		lines = append(lines, parsed[0].Value)
	}
	e.Value = strings.Join(lines, "\n")
	if (key == "super.users" || strings.HasSuffix(key, ".rules")) && len(lines) > 0 && Trim(e.Value) != Trim(lines[0]) {
		e.Err = fmt.Errorf("%s has several lines, of which Kafka reads only the first: end each line but the last with a backslash", key)
	}
	return e
}

// ChangesDefault reports whether an entry is a setting, and gives it another value than it has unless it is set.
func ChangesDefault(e Entry) bool {
	if d := Lookup(ScopeNode, e.Key); d != nil && !d.Null {
		value, err := d.Parse(e.Value)
		return err != nil || value != d.Default
	}
	return known(e.Key) || knownToPlugin(e.Key)
}

// cutLogicalLine cuts text at the first line break that no backslash precedes.
func cutLogicalLine(text string) (line, rest string) {
	for i := 0; i < len(text); i++ {
		escaped := text[i] == '\\'
		if escaped {
			i++
		}
		end := i
		if strings.HasPrefix(text[i:], "\r\n") {
			i++
		}
		if !escaped && (text[i] == '\n' || text[i] == '\r') {
			return text[:end], text[i+1:]
		}
	}
	return text, ""
}
