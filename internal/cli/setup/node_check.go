package setup

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
)

// This file asks the running nodes how far a change of the CA has come. A TLS handshake tells both facts: the node
// shows its certificate, and it names the CAs whose client certificates it accepts.

const (
	handshakeTimeout = 5 * time.Second
	// reloadWait is twice the time after which a node reads its replaced files again.
	reloadWait = 2 * time.Second
)

// node is a host of the directory, or one that only the cluster knows.
type node struct {
	name       string
	addresses  []string // of the listeners for other nodes
	isStranger bool

	greetings []greeting // of the listeners that have responded
	silence   error      // why the first of the others has not
}

// greeting is what a listener tells in its handshake.
type greeting struct {
	address string
	issuer  []byte   // the subject of its certificate's CA
	trusted [][]byte // the subjects of CAs
}

func (g greeting) trusts(ca *x509.Certificate) bool {
	return slices.ContainsFunc(g.trusted, func(subject []byte) bool { return bytes.Equal(subject, ca.RawSubject) })
}

// checkNodes fails unless each node has installed the step before r's.
func (d *directory) checkNodes(ctx context.Context, r caRequest, now time.Time) error {
	keyStore, err := d.authority.Issue(adminName, now.Add(time.Hour))
	if err != nil {
		return err
	}
	nodes := d.listedNodes()
	d.greetAll(ctx, nodes, keyStore)
	strangers := d.findStrangers(ctx, nodes, keyStore)
	d.greetAll(ctx, strangers, keyStore)
	nodes = append(nodes, strangers...)
	for _, name := range r.skipped {
		if !slices.ContainsFunc(nodes, func(n *node) bool { return n.name == name }) {
			return command.Usagef("--skip-host names %s, which is no host of this cluster", name)
		}
	}
	isBehind := func(n *node) bool {
		return (len(n.greetings) > 0 && d.lack(n, r.step) != "") || (d.CAs.Step == stepDrop && d.trustsOld(n))
	}
	if slices.ContainsFunc(nodes, isBehind) { // install.sh may have just ended
		time.Sleep(reloadWait)
		d.greetAll(ctx, nodes, keyStore)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return d.judge(nodes, r)
}

// judge excuses a skipped host of the directory only if it is silent, because the step would cut off a running one.
func (d *directory) judge(nodes []*node, r caRequest) error {
	var problems []string
	for _, n := range nodes {
		lack := d.lack(n, r.step)
		switch {
		case lack == "":
			if d.trustsOld(n) {
				d.outdated = append(d.outdated, n.name)
			}
		case slices.Contains(r.skipped, n.name) && (len(n.greetings) == 0 || n.isStranger):
			d.unchecked = append(d.unchecked, n.name)
			d.warnings = append(d.warnings, fmt.Sprintf("skipped %s. If it returns, give it its current files, or it cannot join the others.", n.name))
		case n.isStranger:
			problems = append(problems, fmt.Sprintf("%s %s. It is a node of the cluster, but %s lacks it; change its files by hand, or add --skip-host %[1]s to cut it off", n.name, lack, layoutFile))
		case len(n.greetings) == 0:
			problems = append(problems, fmt.Sprintf("%s %s. Start it; if it is dead, add --skip-host %[1]s", n.name, lack))
		default:
			problems = append(problems, fmt.Sprintf("%s %s. Run: %s", n.name, lack, installCommand(n.name)))
		}
	}
	if len(problems) == 0 {
		return nil
	}
	before := caSteps[slices.Index(caSteps, r.step)-1]
	return fmt.Errorf("--new-ca %s needs the step %s on every node. Nothing was changed.\n  %s", r.step, before, strings.Join(problems, "\n  "))
}

// lack returns what keeps a node from a step, or "". One listener that responds is enough, since all read the same
// files, and a node may have lost a role since the directory's settings were written.
func (d *directory) lack(n *node, step string) string {
	if len(n.greetings) == 0 {
		return fmt.Sprintf("does not respond as a node of this cluster (%s)", command.Printable(n.silence.Error()))
	}
	newCA := certificateOf(d.withKey(d.CAs.newCA()))
	for _, g := range n.greetings {
		if !g.trusts(newCA) {
			return "does not trust the new CA"
		}
		if step == stepDrop && d.CAs.isFormer(g.issuer) {
			return "still has a certificate of the old CA"
		}
	}
	return ""
}

func (d *directory) trustsOld(n *node) bool {
	return slices.ContainsFunc(n.greetings, func(g greeting) bool { return slices.ContainsFunc(g.trusted, d.CAs.isFormer) })
}

func (d *directory) listedNodes() (nodes []*node) {
	for _, h := range d.Hosts {
		n := &node{name: h.Name}
		for _, port := range d.nodePorts(h) {
			n.addresses = append(n.addresses, net.JoinHostPort(h.Name, port))
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// nodePorts returns the ports at which the other nodes reach a host. The settings may load only on that host, as with a config provider.
func (d *directory) nodePorts(h *host) (ports []string) {
	text, _ := os.ReadFile(d.file(h.Name, settingsFile))
	if cfg, err := config.Load(settingsFile, text); err == nil {
		for _, l := range cfg.AdvertisedListeners {
			if l.Name == cfg.InterBrokerListener || cfg.IsControllerListener(l.Name) {
				ports = append(ports, strconv.Itoa(l.Port))
			}
		}
	}
	if len(ports) == 0 {
		return []string{brokerPort, controllerPort}
	}
	return ports
}

// findStrangers asks the cluster for brokers and voters that the directory lacks, such as one from another copy of it.
func (d *directory) findStrangers(ctx context.Context, listed []*node, keyStore []byte) (strangers []*node) {
	note := func(id int32, name string, port int) {
		name = strings.ToLower(name)
		if slices.ContainsFunc(d.Hosts, func(h *host) bool { return h.Name == name || h.ID == id }) {
			return
		}
		i := slices.IndexFunc(strangers, func(n *node) bool { return n.name == name })
		if i < 0 {
			i = len(strangers)
			strangers = append(strangers, &node{name: command.Printable(name), isStranger: true})
		}
		strangers[i].addresses = append(strangers[i].addresses, net.JoinHostPort(name, strconv.Itoa(port)))
	}
	err := errors.New("no broker responds")
	for i, n := range listed {
		if len(n.greetings) == 0 || !d.Hosts[i].IsBroker {
			continue
		}
		if err = d.listNodes(ctx, n.greetings[0].address, keyStore, note); err == nil {
			return strangers
		}
	}
	d.unchecked = append(d.unchecked, "any node that "+layoutFile+" lacks")
	d.warnings = append(d.warnings, fmt.Sprintf("the cluster has not listed all its nodes, so one that %s lacks may be unchecked: %v", layoutFile, err))
	return strangers
}

// listNodes passes on the registered brokers and the voters, as the broker at an address knows them.
func (d *directory) listNodes(ctx context.Context, address string, keyStore []byte, note func(id int32, name string, port int)) error {
	key, chain := splitKeyStore(keyStore)
	client, err := admin.New(&command.Streams{Out: io.Discard, Err: io.Discard}, address, map[string]string{
		"security.protocol": config.SSL,
		"ssl.keystore.type": "PEM", adminKey: string(key), adminChain: string(chain),
		"ssl.truststore.type": "PEM", inlineTrust: string(d.ownPEM()),
	})
	if err != nil {
		return err
	}
	defer client.Close()
	cluster, err := client.DescribeClusterAt(ctx, client.At(address, compareTimeout), admin.FencedIfKnown)
	if err != nil {
		return err
	}
	for _, b := range cluster.Brokers {
		note(b.NodeID, b.Host, int(b.Port))
	}
	quorum, err := admin.NewQuorumRequest().RequestWith(ctx, client.At(address, compareTimeout))
	if err != nil {
		return err
	}
	for _, voter := range quorum.Nodes {
		for _, l := range voter.Listeners[:min(1, len(voter.Listeners))] { // the other voters use the first
			note(voter.NodeID, l.Host, int(l.Port))
		}
	}
	return admin.AnswerError(quorum.ErrorCode, quorum.ErrorMessage)
}

func (d *directory) greetAll(ctx context.Context, nodes []*node, keyStore []byte) {
	var asking sync.WaitGroup
	for _, n := range nodes {
		asking.Go(func() {
			n.greetings, n.silence = nil, nil
			for _, address := range n.addresses {
				g, err := d.greet(ctx, address, keyStore)
				if err == nil {
					n.greetings = append(n.greetings, g)
				} else if n.silence == nil {
					n.silence = err
				}
			}
		})
	}
	asking.Wait()
}

// greet shakes hands with a listener. It logs in, so that the node logs no failure.
func (d *directory) greet(ctx context.Context, address string, keyStore []byte) (g greeting, _ error) {
	own, err := tls.X509KeyPair(keyStore, keyStore)
	if err != nil {
		return g, err
	}
	g.address = address
	name, _, _ := net.SplitHostPort(address)
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: handshakeTimeout}, Config: &tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: name,
		InsecureSkipVerify: true, // VerifyConnection replaces Go's verification, which would keep an expired CA from being changed
		VerifyConnection: func(state tls.ConnectionState) error {
			leaf := state.PeerCertificates[0]
			g.issuer = leaf.RawIssuer
			isDropped := d.CAs.Step == stepDrop && d.CAs.isFormer(g.issuer) // the directory no longer has that CA, and the node fails the check
			if !isDropped && issuerOf(leaf, d.ownAuthorities()) == nil {
				return fmt.Errorf("%s has a certificate from %s", address, leaf.Issuer)
			}
			return leaf.VerifyHostname(name)
		},
		GetClientCertificate: func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			g.trusted = request.AcceptableCAs
			return &own, nil
		},
	}}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close() // the handshake has told all
	}
	return g, err
}

// issuerOf returns the authority that has signed a certificate, or nil.
func issuerOf(c *x509.Certificate, authorities []*x509.Certificate) *x509.Certificate {
	for _, a := range authorities {
		if c.CheckSignatureFrom(a) == nil {
			return a
		}
	}
	return nil
}
