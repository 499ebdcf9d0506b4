package serve

import (
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
)

// overrides returns the entries of the environment variables that give a setting another value than the file
// does, or than its default if the file lacks it. Kafka's start script ignores them, so they may have been forgotten.
func (s settings) overrides() (changing []config.Entry) {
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
		if strings.HasPrefix(e.File, variablePlace) && changes {
			changing = append(changing, e)
		}
	}
	slices.SortFunc(changing, func(a, b config.Entry) int { return strings.Compare(a.File, b.File) })
	return changing
}

// variablePlace precedes the name of a variable in config.Entry.File.
const variablePlace = "environment variable "

func variableOf(e config.Entry) string { return strings.TrimPrefix(e.File, variablePlace) }

// forgottenVariables names the variables that kafka-server-start.sh refuses. In the image, variables are the
// usual way to configure a node.
func (s settings) forgottenVariables() (names []string) {
	if os.Getenv(containerVariable) == "true" {
		return nil
	}
	for _, e := range s.overrides() {
		names = append(names, variableOf(e))
	}
	return names
}

// checkVariables fails if Kafka's script would run the node with other settings than Ottla does under its name.
func (s settings) checkVariables() error {
	names := s.forgottenVariables()
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("the environment changes settings of %s, which Kafka's script would ignore: %s. "+
		"Unset these variables, or write their values into the file, or start the node with ottla server", s.path, strings.Join(names, ", "))
}

func (s settings) logOverrides(log *slog.Logger) {
	for _, e := range s.overrides() {
		log.Info("An environment variable overrides the configuration file", "variable", variableOf(e), "key", e.Key, "file", s.path)
	}
}
