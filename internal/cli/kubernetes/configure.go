package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/setup"
	"github.com/ottla-io/ottla/internal/config"
)

const (
	configDir    = "/mnt/shared/config"      // where the server in the image looks for its file
	dataDir      = "/var/lib/kafka/data/log" // Kafka refuses the lost+found at a volume's root
	httpPort     = "9095"
	externalPort = "9096"
)

func newConfigure() *cobra.Command {
	cmd := &cobra.Command{Use: "configure STATEFULSET", Short: "Write a pod's settings", Hidden: true, Args: cobra.ExactArgs(1)}
	external := cmd.Flags().StringSlice("external", nil, "the `addresses` of the pods for clients outside Kubernetes")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		n := node{release: release{args[0], os.Getenv("POD_NAMESPACE")}, zone: os.Getenv("POD_ZONE"), external: *external}
		var err error
		if n.id, err = strconv.Atoi(os.Getenv("POD_INDEX")); err != nil {
			return errors.New("the pod lacks the label apps.kubernetes.io/pod-index; use Kubernetes 1.28 or later")
		}
		if err := json.Unmarshal([]byte(os.Getenv("POD_SETTINGS")), &n.overrides); err != nil {
			return fmt.Errorf("read the pod's annotation ottla.io/settings: %w", err)
		}
		if err := n.refuseUnknownSettings(); err != nil {
			return err
		}
		return errors.Join(
			os.WriteFile(filepath.Join(configDir, "server.properties"), n.settings(), 0o640),
			os.WriteFile(filepath.Join(configDir, "admin.properties"), setup.NodeClientFile(n.voterHosts()), 0o640))
	}
	return command.Declare(cmd, command.Changes)
}

// node is what a pod knows of itself.
type node struct {
	release
	id        int
	zone      string
	external  []string // of all pods
	overrides map[string]string
}

// settings returns the file that a host would get, with the changes that a pod needs, and the user's.
func (n node) settings() []byte {
	text := setup.Pod{ID: int32(n.id), Host: n.host(n.id), Rack: n.zone, DataDir: dataDir, Controllers: n.voterHosts()}.Settings()
	changes := map[string]string{
		"ottla.http.listener":             ":" + httpPort, // for the kubelet
		"ottla.leader.rebalance.delay.ms": "60000",        // the cluster's DNS and Java each cache an address for 30 s
	}
	if n.id < len(n.external) {
		maps.Copy(changes, externalListener(text, n.external[n.id]))
	}
	maps.Copy(changes, n.overrides)
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		text = config.ReplaceProperty(text, key, config.EscapeKey(key)+"="+config.EscapeProperty(changes[key])+"\n")
	}
	return text
}

// refuseUnknownSettings stops a roll at a misspelt key, of which the server would only warn.
func (n node) refuseUnknownSettings() error {
	var problems []error
	if cfg, err := config.Load("settings", n.settings()); err == nil { // the server, which has more variables, reports the other problems
		for _, setting := range cfg.Ignored() {
			if setting.Status == config.Unknown {
				problems = append(problems, fmt.Errorf("the chart's value settings has an unknown key: %s", setting.Reason))
			}
		}
	}
	return errors.Join(problems...)
}

// externalListener returns the settings of a second listener like CLIENTS.
func externalListener(text []byte, address string) map[string]string {
	additions := map[string]string{
		"listeners":                      ",EXTERNAL://:" + externalPort,
		"advertised.listeners":           ",EXTERNAL://" + address,
		"listener.security.protocol.map": ",EXTERNAL:SASL_SSL",
	}
	changes := map[string]string{}
	entries, _ := config.ParseProperties("", text) // the template is tested
	for _, e := range entries {
		if addition, ok := additions[e.Key]; ok {
			changes[e.Key] = e.Value + addition
		}
		if rest, ok := strings.CutPrefix(e.Key, "listener.name.clients."); ok {
			changes["listener.name.external."+rest] = e.Value
		}
	}
	return changes
}
