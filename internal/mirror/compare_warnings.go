package mirror

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/aclplan"
	"github.com/ottla-io/ottla/internal/mirror/cutover"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/rpc"
)

// readWarnings reads what is too costly for each attempt at a promotion. Only an unreadable remote tier
// blocks one. It never fails: the comparison reports what is unknown.
func (r *reading) readWarnings() {
	r.readExpiry()
	if r.metadata == nil || !slices.ContainsFunc(r.topics, func(t *topic) bool { return t.Phase != mirrorledger.Promoted }) {
		return
	}
	r.readStarts()
	r.readSettings()
	r.readGroupSettings()
	r.clusters.LacksTrust = r.link.security.WouldRefuse(r.m.s.Listeners, r.m.s.Config)
	r.readUsers()
	r.readQuotas()
	r.readACLs()
}

func (r *reading) noteUnchecked(remedy, format string, args ...any) {
	r.clusters.Unchecked = append(r.clusters.Unchecked, mirrorapi.Finding{Text: fmt.Sprintf(format, args...), Remedy: remedy})
}

func (r *reading) noteUncheckedSettings(remedy, text string) {
	r.clusters.Unchecked = append(r.clusters.Unchecked, mirrorapi.Finding{Text: text, Remedy: remedy, IsAboutSettings: true})
}

// whyUnread explains why the source has not listed something, for which it wants an operation on the cluster.
func whyUnread(err error, operation string) string {
	switch {
	case errors.Is(err, rpc.ErrUnsupportedVersion), errors.Is(err, kerr.UnsupportedVersion):
		return "the source has no API that lists them"
	case errors.Is(err, kerr.ClusterAuthorizationFailed), errors.Is(err, source.ErrClusterDenied):
		return "the mirror's user lacks " + operation + " on the source's cluster"
	}
	return errorText(err)
}

func (r *reading) readExpiry() {
	status := r.m.s.gatherWith(r.tk, mirrorapi.Query{Mirror: r.m.name, Topics: r.named, Expiry: true})
	for i, t := range r.topics {
		for j, p := range status.of(t) {
			described := &r.clusters.Topics[i].Destination[j]
			described.Expiry = p.Expiry
			described.TierError = p.TierError
			if p.State == mirrorapi.Offline && described.State != mirrorapi.Offline && r.m.s.isTiered(t.name) {
				described.TierError = "its leader has not finished the check"
			}
		}
	}
}

func (r *reading) readStarts() {
	starts, err := r.link.offsets(r.tk, r.metadata, partitionsOf(r.atSource(), r.metadata), source.Earliest)
	if err != nil {
		r.noteUnchecked("try again", "the log start offsets were not compared: %v", err)
	}
	for _, t := range r.clusters.Topics {
		for i := range t.Source {
			t.Source[i].Start = offsetOf(starts, source.Partition{Topic: t.Name, Index: int32(i)})
		}
	}
}

func (r *reading) readSettings() {
	s := r.m.s
	copying := slices.DeleteFunc(r.atSource(), func(t *topic) bool { return t.Phase == mirrorledger.Promoted })
	all, err := r.link.settings(r.tk, r.metadata, namesOf(copying), nil /* keys */)
	if err != nil {
		r.noteUncheckedSettings("try again", "the topics' settings were not compared: "+err.Error())
	}
	for i := range r.clusters.Topics {
		t := &r.clusters.Topics[i]
		theirs, ours := all[t.Name], s.img.Configs.Topic(s.Config, t.Name)
		r.deferred[t.Name] = map[string]string{}
		for _, key := range slices.Sorted(maps.Keys(theirs.Values)) {
			_, isOwn := theirs.Own[key]
			setting := newSetting(config.ScopeTopic, key, theirs.Values[key], isOwn)
			if config.Lookup(config.ScopeTopic, key) != nil {
				setting.Destination, _ = ours.Lookup(key)
			}
			if _, isSet := s.img.Configs.Get(image.ResourceTopic, t.Name)[key]; isOwn && !isSet && isDeferred(key, setting.Source) {
				r.deferred[t.Name][key] = setting.Source
			} else if isComparable(setting) {
				t.Settings = append(t.Settings, setting)
			}
		}
	}
}

func newSetting(scope config.Scope, key, value string, isOwn bool) cutover.Setting {
	canonical, err := parseSetting(scope, key, value)
	if err != nil {
		return cutover.Setting{Key: key, Source: value, IsOwn: isOwn, Invalid: err.Error()}
	}
	return cutover.Setting{Key: key, Source: canonical, IsOwn: isOwn}
}

// isComparable reports whether a difference in a topic's setting would tell an operator anything.
func isComparable(s cutover.Setting) bool {
	switch {
	case slices.Contains(mirrorledger.FollowedSettings, s.Key), strings.HasSuffix(s.Key, ".replication.throttled.replicas"):
		return false
	case slices.Contains(mirrorledger.RetentionSettings, s.Key):
		return s.Invalid != ""
	}
	return s.IsOwn || slices.Contains(mirrorledger.OverrideSettings, s.Key)
}

func (r *reading) readGroupSettings() {
	if r.def.Groups == "" {
		r.noteUnchecked("to copy them, run ottla mirror alter --mirror "+r.m.name+" --groups", "the mirror copies no groups, so none was compared")
		return
	}
	all, err := r.link.groupSettings(r.tk, r.metadata, r.m.groupPattern)
	if err != nil {
		r.noteUncheckedSettings("grant DescribeConfigs on the groups to the mirror's user", "not all groups' settings were compared: "+err.Error())
	}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		g, ours := cutover.GroupSettings{Group: id}, r.m.s.img.Configs.Get(image.ResourceGroup, id)
		for _, key := range slices.Sorted(maps.Keys(all[id])) {
			setting := newSetting(config.ScopeGroup, key, all[id][key], true /* isOwn */)
			if value, isSet := ours[key]; isSet {
				setting.Destination, _ = parseSetting(config.ScopeGroup, key, value)
			}
			g.Settings = append(g.Settings, setting)
		}
		r.clusters.GroupSettings = append(r.clusters.GroupSettings, g)
	}
}

func credentialItem(user string, mechanism int8) cutover.Item {
	name := map[int8]string{1: "SCRAM-SHA-256", 2: "SCRAM-SHA-512"}[mechanism]
	return cutover.Item{
		Text:   fmt.Sprintf("the %s password of user %q", name, user),
		Create: []string{"configs", "--alter", "--user", user, "--add-config", name + "=[password=PASSWORD]"},
	}
}

func (r *reading) readUsers() {
	all, err := r.link.credentials(r.tk, r.metadata)
	users := cutover.Inventory{Destination: map[string]bool{}, Unread: whyUnread(err, "Describe")}
	for _, c := range all {
		users.Source = append(users.Source, credentialItem(c.User, c.Mechanism))
	}
	for c := range r.m.s.img.Scram.All() {
		users.Destination[credentialItem(c.Name, c.Mechanism).Text] = true
	}
	r.clusters.Users = users
}

func quotaItem(entity []image.QuotaEntity, key string, value float64) cutover.Item {
	quota := key + "=" + strconv.FormatFloat(value, 'f', -1, 64)
	item := cutover.Item{Text: "the quota " + quota + " of", Create: []string{"configs", "--alter", "--add-config", quota}}
	for _, part := range slices.SortedFunc(slices.Values(entity), func(a, b image.QuotaEntity) int { return strings.Compare(b.Type, a.Type) }) {
		flag := "--" + strings.TrimSuffix(part.Type, "-id")
		if part.Name == nil {
			item.Text, item.Create = item.Text+" the default "+part.Type, append(item.Create, flag+"-defaults")
		} else {
			item.Text, item.Create = fmt.Sprintf("%s %s %q", item.Text, part.Type, *part.Name), append(item.Create, flag, *part.Name)
		}
	}
	return item
}

func (r *reading) readQuotas() {
	all, err := r.link.quotas(r.tk, r.metadata)
	quotas := cutover.Inventory{Destination: map[string]bool{}, Unread: whyUnread(err, "DescribeConfigs")}
	for _, q := range all {
		var entity []image.QuotaEntity
		for _, part := range q.Entity {
			entity = append(entity, image.QuotaEntity{Type: part.EntityType, Name: part.EntityName})
		}
		for _, v := range q.Values {
			quotas.Source = append(quotas.Source, quotaItem(entity, v.Key, v.Value))
		}
	}
	for q := range r.m.s.img.ClientQuotas.All() {
		for key, value := range q.Values {
			quotas.Destination[quotaItem(q.Entity, key, value).Text] = true
		}
	}
	r.clusters.Quotas = quotas
}

func aclItem(b acl.Binding) cutover.Item {
	permission := "--" + strings.ToLower(acl.PermissionText(b.Permission))
	create := []string{
		"acls", "--add", permission + "-principal", b.Principal, permission + "-host", b.Host, "--operation", acl.OperationText(b.Operation),
		"--resource-pattern-type", strings.ToLower(acl.PatternText(b.PatternType)),
	}
	switch flag := "--" + strings.ReplaceAll(strings.ToLower(acl.ResourceText(b.ResourceType)), "_", "-"); b.ResourceType {
	case acl.ResourceCluster:
		create = append(create, flag)
	case acl.ResourceUser:
		create = append(create, "--user-principal", b.ResourceName)
	default:
		create = append(create, flag, b.ResourceName)
	}
	return cutover.Item{Text: "the ACL " + b.String(), Create: create}
}

// readACLs leaves out the ACLs that the mirror's copies stand for.
func (r *reading) readACLs() {
	theirs, err := r.m.s.readACLs(r.tk, r.link, r.metadata)
	if errors.Is(err, source.ErrNoAuthorizer) {
		err = nil
	} else if errors.Is(err, source.ErrClusterDenied) {
		r.noteUnchecked("check the groups in ottla mirror plan --json, or grant that user Describe on the cluster",
			"the source does not list the groups that the mirror's user may not describe, so some may never have been copied")
	}
	acls, modes := cutover.Inventory{Destination: map[string]bool{}, Unread: whyUnread(err, "Describe")}, map[aclplan.Resource]aclplan.Mode{}
	for b, isCopy := range r.m.s.localACLs(r.def.ACLOwner) {
		acls.Destination[aclItem(b).Text] = true
		if isCopy {
			modes[aclplan.ResourceOf(b)] = aclplan.Follow
		}
	}
	copied := theirs.Narrow(modes).Used
	for _, b := range theirs.All {
		if !copied[b] {
			acls.Source = append(acls.Source, aclItem(b))
		}
	}
	r.clusters.ACLs = acls
}
