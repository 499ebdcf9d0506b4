package security

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
)

const awsHostsKey = "ottla.aws.iam.allowed.hosts"

// awsHostCheck returns the check of the hosts to which a node may log in with its AWS identity. Whoever
// defines a mirror chooses the host, and the host can use the login elsewhere, so only the node's
// properties file allows one.
func awsHostCheck(node *config.Node, client config.View, hasTLS bool) func(host string) error {
	allowed := node.List(awsHostsKey)
	return func(host string) error {
		if !hasTLS || !strings.EqualFold(client.String("ssl.endpoint.identification.algorithm"), "https") {
			return errors.New("a broker uses its AWS identity only with security.protocol=SASL_SSL and ssl.endpoint.identification.algorithm=https")
		}
		for _, pattern := range allowed {
			if matchesHost(pattern, host) {
				return nil
			}
		}
		return fmt.Errorf("broker %d may not use its AWS identity for %s; add that host, or *. and its domain, to %s in each broker's properties file",
			node.NodeID, host, awsHostsKey)
	}
}

// matchesHost reports whether a host is the pattern, or lies below the domain of a pattern *.DOMAIN.
func matchesHost(pattern, host string) bool {
	pattern, host = strings.ToLower(pattern), strings.ToLower(host)
	if domain, ok := strings.CutPrefix(pattern, "*."); ok && domain != "" {
		return strings.HasSuffix(host, "."+domain)
	}
	return host == pattern
}
