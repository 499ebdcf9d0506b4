package cluster

import (
	"bytes"
	"encoding/json"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/observe/console"
)

// description is what a test needs to use a cluster. docs/test-tools.md documents the fields.
type description struct {
	BootstrapServers string            `json:"bootstrapServers"`
	Nodes            []nodeDescription `json:"nodes"`
	Dir              string            `json:"dir"`
	Console          string            `json:"console,omitempty"`
	LabURL           string            `json:"labUrl,omitempty"`
	ClientConfig     string            `json:"clientConfig,omitempty"`
	CAFile           string            `json:"caFile,omitempty"`
	Remote           string            `json:"remoteBootstrapServers,omitempty"`
	// Passwords comes last, because the package for Java takes all later names for users.
	Passwords map[string]string `json:"passwords,omitempty"`
}

type nodeDescription struct {
	ID         int32  `json:"id"`
	Broker     string `json:"broker,omitempty"`
	Controller string `json:"controller,omitempty"`
	HTTP       string `json:"http,omitempty"`
}

// Describe returns one line of JSON with the addresses, files and passwords of a started cluster.
// consoleURL is that of OpenConsole, or empty.
func (c *Cluster) Describe(consoleURL string) []byte {
	d := description{
		BootstrapServers: c.BootstrapServers(), Dir: c.Dir(), Console: consoleURL, ClientConfig: c.ClientFile(),
		Remote: c.RemoteBootstrapServers(), Passwords: c.security.Users,
	}
	for _, n := range c.Nodes {
		d.Nodes = append(d.Nodes, nodeDescription{n.ID, n.Addr, n.ControllerAddr, n.HTTP()})
	}
	if consoleURL != "" {
		d.LabURL = console.LabURL(consoleURL, c.lab.token)
	}
	if c.security.TLS {
		d.CAFile = filepath.Join(c.Dir(), AuthorityFile)
	}
	var line bytes.Buffer
	encoder := json.NewEncoder(&line)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(d) // strings and numbers always encode
	return line.Bytes()
}

// Describe implements console.Lab.
func (l *lab) Describe(consoleURL string) []byte { return l.c.Describe(consoleURL) }
