package logging

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
)

// The settings that choose how and where a process writes its log.
const (
	FormatKey = "ottla.log.format"
	FilesKey  = "ottla.log.files"
)

// ByLogger maps logger names to values, which the descendants of a logger inherit.
type ByLogger[T any] map[string]T

// Lookup returns the value of a logger, of its nearest ancestor, or of Root.
func (m ByLogger[T]) Lookup(name string) T {
	for ; name != ""; name = name[:max(strings.LastIndexByte(name, '.'), 0)] {
		if v, ok := m[name]; ok {
			return v
		}
	}
	return m[Root]
}

// ParseAssignments reads items of the form logger=value.
func ParseAssignments(items []string) (ByLogger[string], error) {
	out := ByLogger[string]{}
	for _, item := range items {
		name, value, _ := strings.Cut(item, "=")
		switch name, value = strings.TrimSpace(name), strings.TrimSpace(value); {
		case value == "":
			return nil, fmt.Errorf("%q is not of the form logger=value", item)
		case !slices.Contains(Names(), name):
			return nil, fmt.Errorf("there is no logger %q; the loggers are %s", name, strings.Join(Names(), ", "))
		case out[name] != "":
			return nil, fmt.Errorf("the logger %s is named twice", name)
		}
		out[name] = value
	}
	return out, nil
}

// ParseLevels reads items of the form logger=LEVEL.
func ParseLevels(items []string) (ByLogger[string], error) {
	out, err := ParseAssignments(items)
	for name, level := range out {
		if out[name] = strings.ToUpper(level); !slices.Contains(LevelNames(), out[name]) {
			return nil, fmt.Errorf("there is no level %q; the levels are %s", level, strings.Join(LevelNames(), ", "))
		}
	}
	return out, err
}

// LoggerOf returns the name of the logger that a record belongs to.
func LoggerOf(r *slog.Record) string { return loggerAt(r.PC) }
