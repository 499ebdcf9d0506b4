package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
)

// tlsKeys are the settings that a node and a client have in common.
var tlsKeys = []string{
	"ssl.keystore.type", "ssl.keystore.location", "ssl.keystore.password", "ssl.keystore.key", "ssl.keystore.certificate.chain", "ssl.key.password",
	"ssl.truststore.type", "ssl.truststore.location", "ssl.truststore.password", "ssl.truststore.certificates",
}

func (c *checker) dial(ctx context.Context, s *command.Streams, cmd *cobra.Command) (*admin.Client, error) {
	if asNode, _ := cmd.Flags().GetBool("node-certificate"); !asNode {
		return admin.Dial(ctx, s, cmd)
	}
	if c.cfg == nil {
		return nil, errors.New("--node-certificate needs a valid configuration")
	}
	props, err := nodeCertificate(c.cfg)
	if err != nil {
		return nil, err
	}
	servers, _ := admin.Bootstrap(s, cmd)
	return admin.New(s, servers, props)
}

// nodeCertificate returns client settings with the stores that the node uses towards the brokers. A node that is only
// a controller uses those of its controller listener.
func nodeCertificate(cfg *config.Node) (map[string]string, error) {
	listener := cmp.Or(cfg.InterBrokerListener, cfg.ControllerListeners[0])
	view := cfg.ListenerView(listener)
	if view.String("ssl.keystore.location")+view.String("ssl.keystore.key") == "" {
		return nil, fmt.Errorf("--node-certificate: the listener %s has no key store; leave the flag out", listener)
	}
	props := map[string]string{
		"security.protocol": config.SSL, "ssl.endpoint.identification.algorithm": view("ssl.endpoint.identification.algorithm"),
	}
	for _, key := range tlsKeys {
		if value := view(key); strings.TrimSpace(value) != "" {
			props[key] = value
		}
	}
	return props, nil
}
