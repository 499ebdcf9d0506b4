package beside

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/env/real"
)

var initHosts = []string{"kafka-1", "kafka-2", "kafka-3"}

// Init is a directory that ottla init has written for three hosts.
type Init struct {
	dir   string
	ottla *Kind
}

// Init runs ottla init in a new directory below dir. The certificates are also valid for 127.0.0.1.
func (k *Kind) Init(dir string) (*Init, error) {
	dir, err := os.MkdirTemp(dir, "init")
	if err != nil {
		return nil, err
	}
	args := []string{"init", "--dir", dir}
	for _, host := range initHosts {
		args = append(args, host, "--name", host+"=127.0.0.1")
	}
	if out, err := k.Tool(args...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("ottla init: %w\n%s", err, out)
	}
	return &Init{dir, k}, nil
}

// InitFsyncs returns the settings with which a node from ottla init fsyncs each write.
func (k *Kind) InitFsyncs(dir string) ([]string, error) {
	in, err := k.Init(dir)
	if err != nil {
		return nil, err
	}
	settings, err := in.settings(initHosts[0])
	if err != nil {
		return nil, err
	}
	settings = slices.DeleteFunc(settings, func(line string) bool { return !isFsyncSetting(line) })
	if len(settings) == 0 {
		return nil, errors.New("the server.properties of ottla init has no setting for fsyncs")
	}
	return settings, nil
}

func isFsyncSetting(line string) bool {
	return strings.HasPrefix(line, "log.flush.") || strings.HasPrefix(line, "ottla.log.journal.")
}

// settings returns the lines of a host's server.properties, without those that only one node on a machine can have.
func (in *Init) settings(host string) (settings []string, err error) {
	perMachine := []string{
		"log.dirs", "listeners", "advertised.listeners", "controller.quorum.bootstrap.servers", "ottla.http.listener", "ottla.console.listener",
	}
	text, err := os.ReadFile(filepath.Join(in.dir, host, "server.properties"))
	for line := range strings.Lines(string(text)) {
		key, _, isSetting := strings.Cut(line, "=")
		if isSetting && !strings.HasPrefix(line, "#") && !slices.Contains(perMachine, key) {
			settings = append(settings, strings.Replace(strings.TrimSpace(line), "/etc/ottla", filepath.Join(in.dir, host), 1))
		}
	}
	return settings, err
}

// Members returns the three nodes, on free ports of loopback. Their address for Cluster.Client is the listener
// of the administrators.
func (in *Init) Members(hasFsyncs bool) (members []Member, err error) {
	const listenersEach = 4
	addrs, err := real.FreeAddrs(listenersEach * len(initHosts))
	if err != nil {
		return nil, err
	}
	for i, host := range initHosts {
		settings, err := in.settings(host)
		if err != nil {
			return nil, err
		}
		if !hasFsyncs {
			settings = slices.DeleteFunc(settings, isFsyncSetting)
		}
		own := addrs[i*listenersEach:]
		listeners := fmt.Sprintf("listeners=SSL://%s,CONTROLLER://%s,CLIENTS://%s", own[0], own[1], own[2])
		members = append(members, Member{
			ID: int32(1 + i), Broker: own[0], Controller: own[1], HTTP: own[3], Settings: append(settings, listeners, "advertised."+listeners),
		})
	}
	return members, nil
}

// ClientOptions make a client a super user.
func (in *Init) ClientOptions() ([]kgo.Opt, error) {
	keyStore := filepath.Join(in.dir, initHosts[0], "node.pem")
	certificate, errKey := tls.LoadX509KeyPair(keyStore, keyStore)
	authority, errAuthority := os.ReadFile(filepath.Join(in.dir, "ca.pem"))
	config := &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}
	config.RootCAs.AppendCertsFromPEM(authority)
	return []kgo.Opt{kgo.DialTLSConfig(config)}, errors.Join(errKey, errAuthority)
}

// AddUser runs ottla users add, and returns the path of the user's client file.
func (in *Init) AddUser(broker *Node, name string, flags ...string) (string, error) {
	file := filepath.Join(in.dir, name+".properties")
	args := []string{"users", "add", name, "--file", file, "-b", broker.Addr, "--command-config", filepath.Join(in.dir, "admin.properties")}
	if out, err := in.ottla.Tool(append(args, flags...)...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("ottla users add: %w\n%s", err, out)
	}
	return file, nil
}
