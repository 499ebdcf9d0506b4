package console

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	durations "github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/order"
)

type settingsTable struct {
	Settings []inspect.Setting
	All      bool
	Pager    pager  `json:"-"`
	Toggle   string `json:"-"`
}

var settingList = list[inspect.Setting]{name: "settings", by: "name", columns: order.Columns[inspect.Setting]{
	order.Name("name", func(s *inspect.Setting) string { return s.Name }),
	order.Name("value", func(s *inspect.Setting) string { return s.Value }),
	order.Name("source", func(s *inspect.Setting) string { return s.Source }),
	order.Name("default", func(s *inspect.Setting) string { return s.Default }),
}}

// settingsTable leaves out the defaults unless the viewer asks for them.
func (r *request) settingsTable(all []inspect.Setting) *settingsTable {
	t := &settingsTable{All: r.query.Has("defaults"), Toggle: r.with("defaults", "")}
	if !t.All {
		all = slices.DeleteFunc(all, func(s inspect.Setting) bool { return s.Source == inspect.DefaultSource })
		t.Toggle = r.with("defaults", "1")
	}
	shown := settingList.showAll(r, all)
	t.Settings, t.Pager = shown.Entries, shown.Pager
	return t
}

var sourceTexts = map[string]string{
	"DYNAMIC_TOPIC_CONFIG": "set on the topic", "DYNAMIC_BROKER_CONFIG": "set on the broker", "DYNAMIC_DEFAULT_BROKER_CONFIG": "set for all brokers",
	"STATIC_BROKER_CONFIG": "the broker's file", inspect.DefaultSource: "default",
}

// sourceText words where a value comes from. The JSON keeps the name that DescribeConfigs has.
func sourceText(source string) string { return cmp.Or(sourceTexts[source], source) }

// inUnits returns a long time or a large size in a unit that people read, or "" for any other value.
func inUnits(s inspect.Setting) string {
	n, err := strconv.ParseInt(s.Value, 10, 64)
	switch {
	case err != nil, n < 10_000:
		return ""
	case strings.HasSuffix(s.Name, ".ms") && durations.Millis(n) < durations.Forever:
		return duration(durations.Millis(n))
	case strings.HasSuffix(s.Name, ".bytes") && n < math.MaxInt64:
		return byteSize(n)
	}
	return ""
}
