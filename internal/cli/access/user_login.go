package access

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
)

// login is what an application needs to connect.
type login struct {
	servers             []string
	protocol, mechanism string
	user, password      string
	trust               trust

	brokers    []int32
	mechanisms []string // all that the listener takes
}

// findLogin asks the brokers which of their listeners takes SCRAM. The administrator may well use another one.
func findLogin(ctx context.Context, client *admin.Client, cmd *cobra.Command) (*login, error) {
	cluster, err := client.DescribeCluster(ctx, admin.WithoutFenced)
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, b := range cluster.Brokers {
		ids = append(ids, fmt.Sprint(b.NodeID))
	}
	described := client.DescribeConfigs(ctx, admin.ConfigQuery{Type: kmsg.ConfigResourceTypeBroker}, ids)
	byListener := map[string]*login{}
	for i, b := range cluster.Brokers {
		addSCRAMListeners(byListener, b, described[ids[i]].Value)
	}
	if err := described.Err("broker"); err != nil && len(byListener) == 0 {
		return nil, fmt.Errorf("read the brokers' listeners: %w", err)
	}
	l, err := chooseListener(byListener, strings.ToUpper(command.Text(cmd, "listener")))
	if err != nil || l.protocol != config.SASLSSL {
		return l, err
	}
	l.trust, err = readTrust(client.Props, command.Text(cmd, "command-config"))
	return l, err
}

func addSCRAMListeners(byListener map[string]*login, broker kmsg.DescribeClusterResponseBroker, settings []admin.Config) {
	value := func(key string) string { return admin.ValueOf(settings, key) }
	protocols := map[string]string{}
	for _, pair := range items(value("listener.security.protocol.map")) {
		name, protocol, _ := strings.Cut(strings.ToUpper(pair), ":")
		protocols[strings.TrimSpace(name)] = strings.TrimSpace(protocol)
	}
	for _, listener := range items(cmp.Or(value("advertised.listeners"), value("listeners"))) {
		name, address, _ := strings.Cut(listener, "://")
		name = strings.ToUpper(name)
		mechanisms := items(cmp.Or(value(config.ListenerKey(name, "sasl.enabled.mechanisms")), value("sasl.enabled.mechanisms")))
		mechanisms = slices.DeleteFunc(mechanisms, func(m string) bool { return !strings.HasPrefix(m, "SCRAM-") })
		host, port, err := net.SplitHostPort(address)
		isForControllers := slices.Contains(items(strings.ToUpper(value("controller.listener.names"))), name)
		if err != nil || isForControllers || len(mechanisms) == 0 || !strings.HasPrefix(protocols[name], "SASL_") {
			continue
		}
		if port == "0" { // the system has chosen one, which only the broker's registration has
			port = strconv.Itoa(int(broker.Port))
		}
		l := byListener[name]
		if l == nil {
			l = &login{protocol: protocols[name], mechanism: slices.Max(mechanisms), mechanisms: mechanisms}
			byListener[name] = l
		}
		l.servers = append(l.servers, net.JoinHostPort(cmp.Or(host, broker.Host), port))
		l.brokers = append(l.brokers, broker.NodeID)
	}
}

func items(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
}

func chooseListener(byListener map[string]*login, wanted string) (*login, error) {
	names := slices.Sorted(maps.Keys(byListener))
	switch {
	case len(names) == 0:
		return nil, fmt.Errorf("no listener of the brokers takes SCRAM, so the user could not log in; see %s", command.ManualURL+"guide/security.md")
	case byListener[wanted] != nil:
		return byListener[wanted], nil
	case wanted == "" && len(names) == 1:
		return byListener[names[0]], nil
	}
	return nil, command.Usagef("choose a listener that takes SCRAM with --listener: %s", strings.Join(names, ", "))
}
