package console

import (
	"slices"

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
