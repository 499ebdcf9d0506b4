package setup

import (
	"bytes"
	"cmp"
	"embed"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"text/template"

	"github.com/ottla-io/ottla/internal/config"
)

const (
	brokerPort     = "9092"
	controllerPort = "9093"
	clientPort     = "9094"
)

//go:embed templates
var templateFiles embed.FS

// values are what the templates can name.
type values struct {
	host
	ClusterID                    string
	IsSingle                     bool
	Roles, Listeners, Advertised string
	Controllers, Brokers         string
	CAs                          caHistory
}

// render fills in a template. The templates are constant and tested, so an error is a bug.
func (l *layout) render(name string, h *host) []byte {
	v := values{
		host: *h, ClusterID: l.ClusterID, IsSingle: l.isSingle(), CAs: l.CAs,
		Controllers: strings.Join(l.controllers(), ","),
		Brokers:     strings.Join(l.addresses(brokerPort, func(h *host) bool { return h.IsBroker }), ","),
	}
	v.DataDir = cmp.Or(h.DataDir, defaultDataDir)
	var roles, listeners, advertised []string
	listen := func(listener, port string) {
		listeners = append(listeners, listener+"://:"+port)
		advertised = append(advertised, listener+"://"+net.JoinHostPort(h.Name, port))
	}
	if h.IsBroker {
		roles = append(roles, "broker")
		listen("SSL", brokerPort)
		listen("CLIENTS", clientPort)
	}
	if h.IsController {
		roles = append(roles, "controller")
		listen("CONTROLLER", controllerPort)
	}
	v.Roles = strings.Join(roles, ",")
	v.Listeners, v.Advertised = strings.Join(listeners, ","), strings.Join(advertised, ",")
	var text bytes.Buffer
	if err := template.Must(template.ParseFS(templateFiles, "templates/"+name)).Execute(&text, v); err != nil {
		panic(err)
	}
	return text.Bytes()
}

// model is the last broker's file with the user's edits, from which a new broker's is made.
type model struct {
	host *host
	text []byte
	cfg  *config.Node
	err  error // matters only if a host is added
}

// readModel returns nil if no broker has a file. It also notes the node ids that the user has edited.
func (d *directory) readModel() (m *model) {
	for _, h := range d.Hosts {
		path := d.file(h.Name, settingsFile)
		if !h.IsBroker || !exists(path) {
			continue
		}
		m = &model{host: h}
		m.text, m.err = os.ReadFile(path)
		if m.err == nil {
			m.cfg, m.err = config.Load(path, m.text)
		}
		if m.err == nil {
			d.LastBrokerID = max(d.LastBrokerID, m.cfg.NodeID)
		}
	}
	return m
}

// settings returns the first server.properties of a host.
func (d *directory) settings(h *host, m *model) ([]byte, error) {
	if m == nil || !slices.Contains(d.added, h) {
		return d.render(settingsFile, h), nil
	}
	if m.err != nil {
		return nil, fmt.Errorf("%s would get the settings of %s, so correct them first: %w", h.Name, m.host.Name, m.err)
	}
	if h.Rack == "" && property(m.text, "broker.rack") != "" {
		return nil, missingRack(h)
	}
	title := func(h *host) []byte { return fmt.Appendf(nil, "# %s, node %d of", h.Name, h.ID) }
	text := bytes.Replace(config.Editable(m.text), title(m.host), title(h), 1)
	text = config.SetProperty(text, "process.roles", "broker")
	text = config.SetProperty(text, "node.id", fmt.Sprint(h.ID))
	text = config.SetProperty(text, "listeners", m.listenersFor(h, m.cfg.Listeners))
	text = config.SetProperty(text, "advertised.listeners", m.listenersFor(h, m.cfg.AdvertisedListeners))
	if h.Rack != "" {
		text = config.SetProperty(text, "broker.rack", h.Rack)
	}
	if h.DataDir != "" {
		text = config.SetProperty(text, "log.dirs", h.DataDir)
	}
	text = bytes.Replace(text, []byte(autoJoinComment), nil, 1)
	text = config.ReplaceProperty(text, "controller.quorum.auto.join.enable", "") // only for controllers
	_, err := config.Load(d.file(h.Name, settingsFile), text)
	return text, err
}

// autoJoinComment is the template's comment that only a controller has.
const autoJoinComment = "# A new controller, or one with a new disk, makes itself a voter.\n"

// listenersFor leaves out the controller listeners. It puts h in place of each host, because two brokers must never advertise one address.
func (m *model) listenersFor(h *host, listeners []config.Listener) string {
	var list []string
	for _, l := range listeners {
		if l.Host != "" && l.Host != "0.0.0.0" && l.Host != "::" {
			l.Host = h.Name
		}
		if !m.cfg.IsControllerListener(l.Name) {
			list = append(list, l.String())
		}
	}
	return strings.Join(list, ",")
}

// property returns a value of a properties file, or "".
func property(text []byte, key string) (value string) {
	entries, _ := config.ParseProperties("", text) // the callers check the value
	for _, e := range entries {
		if e.Key == key {
			value = e.Value
		}
	}
	return value
}
