package configs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/java"
)

// resourceTypes are the types whose settings DescribeConfigs and IncrementalAlterConfigs know, with the source of what was set for one of them.
var resourceTypes = map[string]struct {
	code   kmsg.ConfigResourceType
	source kmsg.ConfigSource
}{
	entityTopics:        {kmsg.ConfigResourceTypeTopic, kmsg.ConfigSourceDynamicTopicConfig},
	entityBrokers:       {kmsg.ConfigResourceTypeBroker, kmsg.ConfigSourceDynamicBrokerConfig},
	entityLoggers:       {kmsg.ConfigResourceTypeBrokerLogger, kmsg.ConfigSourceUnknown},
	entityClientMetrics: {kmsg.ConfigResourceTypeClientMetrics, kmsg.ConfigSourceClientMetricsConfig},
	entityGroups:        {kmsg.ConfigResourceTypeGroupConfig, kmsg.ConfigSourceGroupConfig},
}

func (t *configs) describe(ctx context.Context) error {
	kind := t.types[0]
	if _, ok := resourceTypes[kind]; !ok {
		if err := t.describeQuotas(ctx); err != nil || kind == entityIPs || t.has(entityClients) || slices.Contains(t.names, "") {
			return err
		}
		return t.describeCredentials(ctx)
	}
	entities, err := t.entities(ctx, kind)
	results := admin.Results[string, admin.Done]{}
	for _, e := range entities {
		if e.absent && t.JSON != nil {
			e.err = errAbsent
		}
		results.Set(cmp.Or(e.name, "<default>"), admin.Done{}, e.err)
		switch {
		case t.JSON != nil:
			t.JSON.Add(e.json(kind))
			continue
		case e.err != nil && len(t.names) == 0:
		case e.absent:
			fmt.Fprintf(t.Out, "The %s '%s' doesn't exist and doesn't have dynamic config.\n", singular(kind), e.name)
		case e.name == "":
			fmt.Fprintf(t.Out, "Default configs for %s in the cluster are:\n", kind)
		case command.Given(t.cmd, "all"):
			fmt.Fprintf(t.Out, "All configs for %s %s are:\n", singular(kind), e.name)
		default:
			fmt.Fprintf(t.Out, "Dynamic configs for %s %s are:\n", singular(kind), e.name)
		}
		for _, c := range e.settings {
			fmt.Fprintf(t.Out, "  %s\n", settingText(c))
		}
	}
	return errors.Join(err, results.Failures(singular(kind)))
}

// entity is what --describe shows of a topic, a broker, its loggers, a group or a subscription.
type entity struct {
	name     string // empty for the brokers' default
	absent   bool
	settings []admin.Config // by key
	err      error
}

// entities describes those that the flags name, or all of a type. With an error they are incomplete.
func (t *configs) entities(ctx context.Context, kind string) (entities []entity, err error) {
	all, names := command.Given(t.cmd, "all"), t.names
	if len(names) == 0 {
		names, err = t.known(ctx, kind)
		if kind == entityBrokers && err == nil {
			t.LeaveOutFenced(ctx)
		}
	} else if !all {
		known, err := t.known(ctx, kind)
		if !slices.Contains(known, names[0]) {
			return t.unlisted(ctx, kind, names[0], err)
		}
	}
	described := t.describeSettings(ctx, kind, names, all)
	for _, name := range names {
		settings, err := described.Get(name)
		source := resourceTypes[kind].source
		if kind == entityBrokers && name == "" {
			source = kmsg.ConfigSourceDynamicDefaultBrokerConfig
		}
		if !all && source != kmsg.ConfigSourceUnknown {
			settings = slices.DeleteFunc(settings, func(c admin.Config) bool { return c.Source != source })
		}
		entities = append(entities, entity{name: name, settings: settings, err: err})
	}
	return entities, err
}

// unlisted is the result for a name that a listing lacks. Kafka's tool exits with 0 also if that is for lack of rights.
func (t *configs) unlisted(ctx context.Context, kind, name string, listingError error) ([]entity, error) {
	if listingError == nil && kind == entityTopics {
		if hidden := t.CheckVisible(ctx, name); hidden != nil {
			if t.JSON != nil {
				return []entity{{name: name, err: hidden}}, nil
			}
			t.LeaveOut("left out", hidden)
			return nil, nil
		}
	}
	if listingError != nil {
		return nil, listingError
	}
	return []entity{{name: name, absent: true}}, nil
}

// known are the names that a type has in the cluster, "" for the default of brokers.
func (t *configs) known(ctx context.Context, kind string) ([]string, error) {
	switch kind {
	case entityTopics:
		if t.Controllers {
			return nil, errBrokersOnly
		}
		all, err := t.Topics(ctx)
		var names []string
		for _, topic := range all {
			names = append(names, *topic.Topic)
		}
		return names, err
	case entityBrokers, entityLoggers:
		ids, err := t.BrokerIDs(ctx)
		if err != nil {
			return nil, err
		}
		var names []string
		for _, id := range ids {
			names = append(names, strconv.Itoa(int(id)))
		}
		return append(names, ""), nil
	case entityGroups:
		if t.Controllers {
			return nil, errBrokersOnly
		}
		groups, unlisted := t.ListGroups(ctx, nil, nil)
		if unlisted != nil && !errors.Is(unlisted, admin.ErrIncomplete) {
			return nil, unlisted
		}
		names, err := t.configResources(ctx, kind)
		if errors.Is(err, kerr.UnsupportedVersion) {
			err = nil
		}
		for _, g := range groups {
			names = append(names, g.Group)
		}
		slices.Sort(names)
		return slices.Compact(names), errors.Join(unlisted, err)
	}
	return t.configResources(ctx, kind)
}

// configResources are the names for which settings were made.
func (t *configs) configResources(ctx context.Context, kind string) ([]string, error) {
	req := kmsg.NewPtrListConfigResourcesRequest()
	req.ResourceTypes = []int8{int8(resourceTypes[kind].code)}
	answer, err := t.Ask(ctx, "listConfigResources", req)
	if err != nil {
		return nil, err
	}
	listed := answer.(*kmsg.ListConfigResourcesResponse)
	var names []string
	for _, r := range listed.ConfigResources {
		names = append(names, r.Name)
	}
	return names, admin.AnswerError(listed.ErrorCode, nil)
}

// describeSettings returns the settings of entities by key, with where each value comes from.
func (t *configs) describeSettings(ctx context.Context, kind string, names []string, withDefaults bool) admin.Results[string, []admin.Config] {
	keep := func(settings []admin.Config) []admin.Config {
		slices.SortFunc(settings, func(a, b admin.Config) int { return strings.Compare(a.Name, b.Name) })
		return slices.DeleteFunc(settings, func(c admin.Config) bool { return !withDefaults && c.Source == kmsg.ConfigSourceDefaultConfig })
	}
	return t.DescribeConfigs(ctx, admin.ConfigQuery{Type: resourceTypes[kind].code, Synonyms: true, Keep: keep}, names)
}

// settings are all those of one entity.
func (t *configs) settings(ctx context.Context, kind, name string) ([]admin.Config, error) {
	return t.describeSettings(ctx, kind, []string{name}, true /* withDefaults */).Get(name)
}

// settingText is a setting as the tool prints it.
func settingText(c kmsg.DescribeConfigsResponseResourceConfig) string {
	synonyms := make([]string, len(c.ConfigSynonyms))
	for i, s := range c.ConfigSynonyms {
		synonyms[i] = fmt.Sprintf("%s:%s=%s", sourceText(s.Source), s.Name, java.OrNull(s.Value))
	}
	return fmt.Sprintf("%s=%s sensitive=%t synonyms={%s}", c.Name, java.OrNull(c.Value), c.IsSensitive, strings.Join(synonyms, ", "))
}

// sourceText is Kafka's name of where a value comes from.
func sourceText(source kmsg.ConfigSource) string {
	if source == kmsg.ConfigSourceClientMetricsConfig || source == kmsg.ConfigSourceGroupConfig {
		return "DYNAMIC_" + source.String()
	}
	return source.String()
}

// quotaEntities are the names of types in quotas, with what the tool calls one, in the order in which it names them.
var quotaEntities = []struct{ kind, code, text string }{
	{entityUsers, "user", "user-principal"}, {entityClients, "client-id", "client-id"}, {entityIPs, "ip", "ip"},
}

func quotaEntity(kind string) string {
	for _, e := range quotaEntities {
		if e.kind == kind {
			return e.code
		}
	}
	return ""
}

// quotas are those of the entities that are meant, and no others.
func (t *configs) quotas(ctx context.Context) ([]kmsg.DescribeClientQuotasResponseEntry, error) {
	if t.Controllers {
		return nil, errBrokersOnly
	}
	if len(t.names) > len(t.types) {
		return nil, errors.New("each --entity-name needs an --entity-type")
	}
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	req.Strict = true
	for i, kind := range t.types {
		c := kmsg.NewDescribeClientQuotasRequestComponent()
		c.EntityType = quotaEntity(kind)
		switch {
		case i >= len(t.names):
			c.MatchType = kmsg.QuotasMatchTypeAny
		case t.names[i] == "":
			c.MatchType = kmsg.QuotasMatchTypeDefault
		default:
			c.MatchType, c.Match = kmsg.QuotasMatchTypeExact, &t.names[i]
		}
		req.Components = append(req.Components, c)
	}
	answer, err := t.Ask(ctx, "describeClientQuotas", req)
	if err != nil {
		return nil, err
	}
	described := answer.(*kmsg.DescribeClientQuotasResponse)
	return described.Entries, admin.AnswerError(described.ErrorCode, described.ErrorMessage)
}

func (t *configs) describeQuotas(ctx context.Context) error {
	quotas, err := t.quotas(ctx)
	if err != nil {
		return err
	}
	for _, q := range quotas {
		if t.JSON != nil {
			t.JSON.Add(quotaJSON(q))
			continue
		}
		var who, values []string
		for _, e := range quotaEntities {
			for _, at := range q.Entity {
				switch {
				case at.Type != e.code:
				case at.Name == nil || *at.Name == "":
					who = append(who, "the default "+e.text)
				default:
					who = append(who, fmt.Sprintf("%s '%s'", e.text, *at.Name))
				}
			}
		}
		for _, v := range q.Values {
			values = append(values, v.Key+"="+java.Float(v.Value, 64))
		}
		slices.Sort(values)
		fmt.Fprintf(t.Out, "Quota configs for %s are %s\n", strings.Join(who, ", "), strings.Join(values, ", "))
	}
	return nil
}

func (t *configs) describeCredentials(ctx context.Context) error {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	for _, name := range t.names {
		u := kmsg.NewDescribeUserSCRAMCredentialsRequestUser()
		u.Name = name
		req.Users = append(req.Users, u)
	}
	answer, err := t.Ask(ctx, "describeUserScramCredentials", req)
	if err != nil {
		return err
	}
	described := answer.(*kmsg.DescribeUserSCRAMCredentialsResponse)
	if err := admin.AnswerError(described.ErrorCode, described.ErrorMessage); err != nil {
		return err
	}
	for _, u := range described.Results {
		if u.ErrorCode == kerr.ResourceNotFound.Code {
			continue
		}
		if t.JSON != nil {
			t.JSON.Add(credentialsJSON(u))
			err = cmp.Or(err, admin.AnswerError(u.ErrorCode, u.ErrorMessage))
			continue
		}
		if err := admin.AnswerError(u.ErrorCode, u.ErrorMessage); err != nil {
			fmt.Fprintf(t.Out, "Error retrieving SCRAM credential configs for user-principal '%s': %v\n", u.User, err)
			t.MarkIncomplete()
			continue
		}
		var credentials []string
		for _, c := range u.CredentialInfos {
			credentials = append(credentials, fmt.Sprintf("%s=iterations=%d", kadm.ScramMechanism(c.Mechanism), c.Iterations))
		}
		fmt.Fprintf(t.Out, "SCRAM credential configs for user-principal '%s' are %s\n", u.User, strings.Join(credentials, ", "))
	}
	return err
}
