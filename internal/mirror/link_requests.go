package mirror

import (
	"regexp"

	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
)

// These are the requests of source.Cluster for a procedure, which waits for each result.

func (l *link) metadata(tk *task.Task, topics []string) (*source.Metadata, error) {
	return task.Call(tk, func(done func(*source.Metadata, error)) { l.Metadata(topics, done) })
}

func (l *link) checkRead(tk *task.Task, m *source.Metadata, topics []string) error {
	_, err := task.Call(tk, func(done func(struct{}, error)) {
		l.CheckRead(m, topics, func(err error) { done(struct{}{}, err) })
	})
	return err
}

func (l *link) offsets(tk *task.Task, m *source.Metadata, partitions []source.Partition, timestamp int64) (map[source.Partition]int64, error) {
	return task.Call(tk, func(done func(map[source.Partition]int64, error)) { l.Offsets(m, partitions, timestamp, done) })
}

func (l *link) logEnds(tk *task.Task, m *source.Metadata, partitions []source.Partition) (map[source.Partition]int64, error) {
	return task.Call(tk, func(done func(map[source.Partition]int64, error)) { l.LogEnds(m, partitions, done) })
}

func (l *link) settings(tk *task.Task, m *source.Metadata, topics, keys []string) (map[string]source.Settings, error) {
	return task.Call(tk, func(done func(map[string]source.Settings, error)) { l.Settings(m, topics, keys, done) })
}

func (l *link) groups(tk *task.Task, m *source.Metadata, pattern *regexp.Regexp) ([]source.Group, error) {
	return task.Call(tk, func(done func([]source.Group, error)) { l.Groups(m, pattern, done) })
}

func (l *link) groupSettings(tk *task.Task, m *source.Metadata, pattern *regexp.Regexp) (map[string]map[string]string, error) {
	return task.Call(tk, func(done func(map[string]map[string]string, error)) { l.GroupSettings(m, pattern, done) })
}

func (l *link) active(tk *task.Task, m *source.Metadata, groups []source.Group) (map[string]bool, error) {
	return task.Call(tk, func(done func(map[string]bool, error)) { l.Active(m, groups, done) })
}

func (l *link) commits(tk *task.Task, m *source.Metadata, groups []source.Group, stable bool, isWanted func(topic string) bool) map[string]source.Commits {
	all, _ := task.Call(tk, func(done func(map[string]source.Commits, error)) { // each group has its own error
		l.Commits(m, groups, stable, isWanted, func(all map[string]source.Commits) { done(all, nil) })
	})
	return all
}

func (l *link) acls(tk *task.Task, m *source.Metadata) ([]acl.Binding, error) {
	return task.Call(tk, func(done func([]acl.Binding, error)) { l.ACLs(m, done) })
}

func (l *link) credentials(tk *task.Task, m *source.Metadata) ([]source.Credential, error) {
	return task.Call(tk, func(done func([]source.Credential, error)) { l.Credentials(m, done) })
}

func (l *link) quotas(tk *task.Task, m *source.Metadata) ([]protocol.DescribeClientQuotasResponseEntryData, error) {
	return task.Call(tk, func(done func([]protocol.DescribeClientQuotasResponseEntryData, error)) { l.Quotas(m, done) })
}
