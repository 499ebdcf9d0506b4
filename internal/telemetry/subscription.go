package telemetry

import (
	"fmt"
	"hash/crc32"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	defaultInterval = 5 * time.Minute
	allMetrics      = "*"
)

// Labels describe a client by the selectors that a subscription's match may name.
type Labels map[string]string

func labelsOf(ctx *rpc.Context, instance uuid.UUID) Labels {
	peer, _ := netip.ParseAddrPort(ctx.RemoteAddr)
	return Labels{
		"client_instance_id": instance.String(), "client_id": ctx.ClientID,
		"client_software_name": ctx.ClientSoftwareName, "client_software_version": ctx.ClientSoftwareVersion,
		"client_source_address": strings.TrimPrefix(ctx.ClientHost(), "/"), "client_source_port": strconv.Itoa(int(peer.Port())),
	}
}

// subscription is one client metrics resource, or the union of those that match a client.
type subscription struct {
	metrics  []string // name prefixes
	interval time.Duration
	match    map[string]*regexp.Regexp
}

func splitList(list string) (items []string) {
	for item := range strings.SplitSeq(list, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

func parseSubscription(settings map[string]string) (s subscription, err error) {
	s = subscription{metrics: splitList(settings["metrics"]), interval: defaultInterval, match: map[string]*regexp.Regexp{}}
	if text, ok := settings["interval.ms"]; ok {
		if s.interval, err = time.ParseDuration(strings.TrimSpace(text) + "ms"); err != nil {
			return s, err
		}
	}
	for _, item := range splitList(settings["match"]) {
		label, pattern, _ := strings.Cut(item, "=")
		if s.match[strings.TrimSpace(label)], err = regexp.Compile("^(?:" + strings.TrimSpace(pattern) + ")$"); err != nil {
			return s, err
		}
	}
	return s, nil
}

// reload parses the subscriptions if the stored settings have changed. mu is held.
func (s *Service) reload() {
	configs := s.o.Image().Configs
	if configs == s.configs {
		return
	}
	s.configs, s.subscriptions = configs, nil
	for resource, settings := range configs.All() {
		if resource.Type != image.ResourceClientMetrics {
			continue
		}
		if parsed, err := parseSubscription(settings); err != nil {
			s.env.Logger().Warn("A client metrics subscription has no effect", "name", resource.Name, "error", err)
		} else {
			s.subscriptions = append(s.subscriptions, parsed)
		}
	}
}

func (s subscription) matches(client Labels) bool {
	for label, pattern := range s.match {
		if !pattern.MatchString(client[label]) {
			return false
		}
	}
	return true
}

// unionFor merges the subscriptions that match a client: all their metrics, at the shortest interval.
func unionFor(all []subscription, client Labels) subscription {
	interval, metrics := defaultInterval, map[string]bool{}
	for _, s := range all {
		if s.matches(client) {
			interval = min(interval, s.interval)
			for _, prefix := range s.metrics {
				metrics[prefix] = true
			}
		}
	}
	if metrics[allMetrics] {
		return subscription{metrics: []string{allMetrics}, interval: interval}
	}
	return subscription{metrics: slices.Sorted(maps.Keys(metrics)), interval: interval}
}

// id is the same on every broker, so that a client may push to any of them.
func (s subscription) id(instance uuid.UUID) int32 {
	return int32(crc32.ChecksumIEEE(fmt.Append(instance[:], s.metrics, s.interval)))
}
