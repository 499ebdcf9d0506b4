package setup

import (
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/certs"
)

// The files that the settings name.
const (
	KeyStorePath   = "/etc/ottla/node.pem"
	TrustStorePath = "/etc/ottla/ca.pem"
)

// Pod is a node of the Helm chart. It gets the settings and the certificates of a host.
type Pod struct {
	ID                  int32
	Host, Rack, DataDir string
	Controllers         []string // the hosts of the pods 0 and up
}

// Settings returns the pod's server.properties, without the comments, which speak of hosts.
func (p Pod) Settings() (text []byte) {
	var l layout
	for id, name := range p.Controllers {
		l.Hosts = append(l.Hosts, &host{Name: name, ID: int32(id), IsBroker: true, IsController: true})
	}
	h := &host{Name: p.Host, ID: p.ID, Rack: config.EscapeProperty(p.Rack), DataDir: p.DataDir, IsBroker: true, IsController: int(p.ID) < len(l.Hosts)}
	for line := range strings.Lines(string(l.render(settingsFile, h))) {
		if line != "\n" && !strings.HasPrefix(line, "#") {
			text = append(text, line...)
		}
	}
	return text
}

// NodeClientFile returns a client file that logs in with the nodes' certificate, as a super user.
func NodeClientFile(brokers []string) []byte {
	var addresses []string
	for _, name := range brokers {
		addresses = append(addresses, net.JoinHostPort(name, brokerPort))
	}
	return fmt.Appendf(nil, "bootstrap.servers=%s\nsecurity.protocol=SSL\nssl.keystore.type=PEM\nssl.keystore.location=%s\n"+
		"ssl.truststore.type=PEM\nssl.truststore.location=%s\n", strings.Join(addresses, ","), KeyStorePath, TrustStorePath)
}

// NewAuthority generates a cluster's CA.
func NewAuthority(clusterID string, now time.Time) (*certs.Authority, error) {
	return certs.NewNamedAuthority(authorityName(clusterID), now.AddDate(authorityYears, 0, 0))
}

// IssueNodeKey returns a key store for the nodes on some hosts, which is valid for a year.
func IssueNodeKey(authority *certs.Authority, now time.Time, hosts []string) ([]byte, error) {
	return authority.Issue(nodeName, now.AddDate(1, 0, 0), hosts...)
}
