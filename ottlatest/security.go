package ottlatest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/env/memnet"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
)

// TLS makes all listeners use TLS, with generated certificates. Clients need Cluster.TLSConfig.
func TLS() Option { return func(o *options) { o.security.TLS = true } }

// User adds a user, and makes all listeners require SASL: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512.
// The user "admin" always exists and may do everything; User can set its password.
func User(name, password string) Option {
	return func(o *options) {
		if o.security.SASL = true; o.security.Users == nil {
			o.security.Users = map[string]string{}
		}
		o.security.Users[name] = password
	}
}

// Resource is what an ACL applies to. A name that ends in * is a prefix.
type Resource struct {
	resourceType int8
	name         string
}

// OnTopic names topics.
func OnTopic(name string) Resource { return Resource{acl.ResourceTopic, name} }

// OnGroup names groups.
func OnGroup(id string) Resource { return Resource{acl.ResourceGroup, id} }

// OnTransactionalID names transactional ids.
func OnTransactionalID(id string) Resource { return Resource{acl.ResourceTransactionalID, id} }

// OnCluster names the cluster.
func OnCluster() Resource { return Resource{acl.ResourceCluster, acl.ClusterName} }

// Allow adds an ACL for an operation such as "Read", "Write" or "All". With any ACL, the cluster
// requires SASL and denies what no ACL allows.
func Allow(user, operation string, r Resource) Option { return withACL(acl.Allow, user, operation, r) }

// Deny adds an ACL that overrides Allow.
func Deny(user, operation string, r Resource) Option { return withACL(acl.Deny, user, operation, r) }

func withACL(permission int8, user, operation string, r Resource) Option {
	b := cluster.ACL(permission, user, acl.ParseOperation(operation), r.resourceType, r.name)
	return func(o *options) {
		if o.security.SASL, o.security.ACLs = true, true; !slices.Contains(o.acls, b) {
			o.acls = append(o.acls, b)
		}
	}
}

// TLSConfig returns a client configuration that trusts a cluster with the option TLS.
func (c *Cluster) TLSConfig() *tls.Config {
	c.t.Helper()
	config, err := c.tlsConfig()
	c.check(err)
	return config
}

func (c *Cluster) tlsConfig() (*tls.Config, error) {
	authority, err := os.ReadFile(filepath.Join(c.c.Dir(), cluster.AuthorityFile))
	if err != nil {
		return nil, fmt.Errorf("the cluster needs the option TLS: %w", err)
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(authority)
	if c.memory != nil {
		config.ServerName = memnet.Host
	}
	return config, nil
}

// DialTLSContext is [Cluster.DialContext] followed by a TLS handshake, which times out after ten
// seconds. It is for clients that leave TLS to a custom dialer, as franz-go does.
func (c *Cluster) DialTLSContext(ctx context.Context, network, addr string) (net.Conn, error) {
	config, err := c.tlsConfig()
	if err != nil {
		return nil, fmt.Errorf("ottlatest: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	conn, err := c.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	config.ServerName, _, _ = net.SplitHostPort(addr) // the dial has checked addr
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, &net.OpError{Op: "dial", Net: network, Addr: conn.RemoteAddr(), Err: err}
	}
	return secured, nil
}

// ClientFile returns the path of a properties file with which Java clients and tools connect as
// "admin". It is empty for a cluster without security.
func (c *Cluster) ClientFile() string { return c.c.ClientFile() }

// createACLs returns when all nodes enforce the ACLs.
func (c *Cluster) createACLs(bindings []acl.Binding) error {
	if len(bindings) == 0 {
		return nil
	}
	k, create := c.newClient(), protocol.NewCreateAclsRequest()
	defer k.close()
	for _, b := range bindings {
		create.Creations = append(create.Creations, protocol.CreateAclsRequestAclCreation{
			ResourceType: b.ResourceType, ResourceName: b.ResourceName, ResourcePatternType: b.PatternType,
			Principal: b.Principal, Host: b.Host, Operation: b.Operation, PermissionType: b.Permission,
		})
	}
	created, err := send[*protocol.CreateAclsResponse](k, c.Brokers()[0], create)
	if err != nil {
		return fmt.Errorf("create the ACLs: %w", err)
	}
	for i, r := range created.Results {
		if r.ErrorCode != kerr.None {
			return fmt.Errorf("%s: %s", bindings[i], kerr.Name(r.ErrorCode))
		}
	}
	all := &protocol.DescribeAclsRequest{ResourceTypeFilter: acl.ResourceAny, PatternTypeFilter: acl.PatternAny, Operation: acl.OperationAny, PermissionType: acl.PermissionAny}
	for _, n := range c.nodes {
		err := c.retry("wait for the ACLs", func() error {
			resp, err := send[*protocol.DescribeAclsResponse](k, n, all)
			if err != nil {
				return err
			}
			missing := len(bindings)
			for _, r := range resp.Resources {
				missing -= len(r.Acls)
			}
			if missing > 0 {
				return fmt.Errorf("node %d lacks %d", n.ID(), missing)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
