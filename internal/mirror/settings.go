package mirror

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/cutover"
	"github.com/ottla-io/ottla/internal/mirror/source"
)

// groupSettingsInterval is the time between two copies of the groups' settings. A promotion makes one more.
const groupSettingsInterval = 30 * time.Second

// parseSetting returns the canonical form of a source's value, or why this cluster would refuse it.
func parseSetting(scope config.Scope, key, value string) (string, error) {
	def := config.Lookup(scope, key)
	if def == nil {
		return "", errors.New("Ottla has no such setting")
	}
	return def.Parse(value)
}

// validSettings returns those of a source's settings that this cluster takes. The comparison lists the others.
func validSettings(scope config.Scope, settings map[string]string) map[string]string {
	valid := map[string]string{}
	for key, value := range settings {
		if _, err := parseSetting(scope, key, value); err == nil {
			valid[key] = value
		}
	}
	return valid
}

// splitSettings returns the settings that a mirror owns, and the retention that the topic gets at its promotion.
func splitSettings(name string, at source.Settings) (settings, retention map[string]string, err error) {
	if at.Err != nil {
		return nil, nil, at.Err
	}
	if _, ok := at.Values["cleanup.policy"]; !ok {
		return nil, nil, fmt.Errorf("the source does not reveal cleanup.policy of topic %s", name)
	}
	settings, retention = map[string]string{}, map[string]string{}
	for _, key := range mirrorledger.FollowedSettings {
		if value, ok := at.Values[key]; ok {
			settings[key] = value
		}
	}
	for _, key := range mirrorledger.RetentionSettings {
		// A source that hides its retention must not leave the topic to a shorter default here.
		settings[key], retention[key] = "-1", "-1"
		if value, ok := at.Values[key]; ok {
			retention[key] = value
		}
	}
	return settings, retention, nil
}

// overridesOf returns the settings that a topic sets itself at the source, and that a mirror copies.
func overridesOf(at source.Settings) map[string]string {
	own := validSettings(config.ScopeTopic, at.Own)
	maps.DeleteFunc(own, func(key, value string) bool {
		return !slices.Contains(mirrorledger.OverrideSettings, key) || isDeferred(key, value)
	})
	return own
}

// isDeferred reports whether a topic gets a setting only at a planned promotion. An unclean election could truncate
// the only copy while the source is lost, and preallocation could fill a standby's disks with empty segments.
func isDeferred(key, value string) bool {
	return (key == "unclean.leader.election.enable" || key == "preallocate") && strings.EqualFold(config.Trim(value), "true")
}

// copyGroupSettings takes over the settings of the matching groups. A failure is no problem of the mirror, since
// its user may lack the permission. The comparison lists what differs, and what it could not read.
func (m *mirror) copyGroupSettings(tk *task.Task, l *link, metadata *source.Metadata) {
	if m.def.Groups == "" || !m.hasCopyingTopics() {
		return
	}
	def, pattern := m.def, m.groupPattern
	m.groups.settingsDue = m.s.Env.Monotonic() + groupSettingsInterval
	all, err := l.groupSettings(tk, metadata, pattern)
	for id := range m.groups.settings {
		if _, exists := all[id]; !exists && err == nil && pattern.MatchString(id) {
			all[id] = nil // the source has removed its last setting
		}
	}
	ids := slices.Sorted(maps.Keys(all))
	_ = task.Parallel(tk, len(ids), writesAtOnce, func(tk *task.Task, i int) error {
		return m.applyGroupSettings(tk, def, ids[i], validSettings(config.ScopeGroup, all[ids[i]]))
	})
}

func (m *mirror) applyGroupSettings(tk *task.Task, def mirrorledger.Definition, id string, theirs map[string]string) error {
	set, unset := cutover.Overrides(theirs, m.groups.settings[id], m.s.img.Configs.Get(image.ResourceGroup, id))
	if len(set)+len(unset) > 0 && m.hasCopyingTopics() {
		change := mirrorledger.Change{Mirror: m.name, Before: def.Text(), After: def.Text(), Groups: []mirrorledger.GroupChange{{ID: id, Settings: set, Unset: unset}}}
		if err := m.s.write(tk, change); err != nil {
			return err
		}
		m.logger.Info("Copied the settings of a group", "group", id, "set", cutover.Assignments(set), "removed", unset)
	}
	if len(theirs) == 0 {
		delete(m.groups.settings, id)
	} else {
		m.groups.settings[id] = theirs
	}
	return nil
}
