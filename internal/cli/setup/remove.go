package setup

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/real"
)

// runRemove is ottla init --remove. It needs no CA, and contacts no host.
func runRemove(w io.Writer, cmd *cobra.Command, path string, args []string) error {
	if len(args) > 0 || cmd.Flags().NFlag() > len(command.GivenOf(cmd, "remove", "dir")) {
		return command.Usage("--remove takes one host, and cannot be combined with another host, or with a flag except --dir")
	}
	name, err := hostName(command.Text(cmd, "remove"))
	if err != nil {
		return err
	}
	d := &directory{path: path}
	if !exists(d.file(layoutFile)) {
		return fmt.Errorf("--remove: %s has no %s; run this command in the cluster's directory, or name that with --dir", path, layoutFile)
	}
	lock, err := real.New(real.Options{}).FS().Lock(d.file(lockFile))
	if err != nil {
		return fmt.Errorf("lock %s against another ottla init: %w", path, err)
	}
	defer lock.Close()
	changed, err := d.planRemoval(name)
	if err != nil {
		return fmt.Errorf("remove %s: %w. Nothing was changed", name, err)
	}
	if err := d.plan.apply(); err != nil {
		return err
	}
	fmt.Fprintf(w, "Removed %s from the files of cluster %s. Delete %s when you no longer need its settings.\n", name, d.ClusterID, d.file(name))
	if len(changed) > 0 {
		fmt.Fprintf(w, "The settings of %s no longer name it as a controller. Install them, and restart those nodes: %s\n",
			strings.Join(changed, ", "), command.ManualURL+"guide/rolling-restart.md")
	}
	return nil
}

// planRemoval returns the hosts whose settings change. The layout comes last, so that another run can complete an interrupted one.
func (d *directory) planRemoval(name string) (changed []string, err error) {
	if err := d.loadLayout(); err != nil {
		return nil, fmt.Errorf("read %s: %w", d.file(layoutFile), err)
	}
	gone := d.host(name)
	if gone == nil {
		return nil, fmt.Errorf("cluster %s has no such host; %s lists its hosts", d.ClusterID, d.file(layoutFile))
	}
	d.readModel() // so that an edited id is not given out again
	d.Hosts = slices.DeleteFunc(d.Hosts, func(h *host) bool { return h == gone })
	brokers := d.addresses(brokerPort, func(h *host) bool { return h.IsBroker })
	if len(brokers) == 0 {
		return nil, fmt.Errorf("it is the last broker of cluster %s; add another first", d.ClusterID)
	}
	for _, h := range d.Hosts {
		hasChanged, err := d.planWithout(gone, d.file(h.Name, settingsFile), "controller.quorum.bootstrap.servers", nil)
		if err != nil {
			return nil, err
		}
		if hasChanged {
			changed = append(changed, h.Name)
		}
		d.planInstaller(h)
	}
	if _, err := d.planWithout(gone, d.file(adminFile), "bootstrap.servers", brokers); err != nil {
		return nil, err
	}
	d.planGrownFile()
	text, err := json.MarshalIndent(d.layout, "", "  ")
	d.plan.write(d.file(layoutFile), append(text, '\n'), 0o644)
	return changed, err
}

// planWithout takes a host out of a file's list of addresses. If no address is left, the list becomes otherwise.
func (d *directory) planWithout(gone *host, path, key string, otherwise []string) (hasChanged bool, err error) {
	if !exists(path) {
		return false, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return false, err
	}
	if _, problems := config.ParseProperties(path, text); len(problems) > 0 {
		return false, problems[0]
	}
	before := strings.Fields(strings.ReplaceAll(property(text, key), ",", " "))
	after := slices.DeleteFunc(slices.Clone(before), func(address string) bool {
		name, _, _ := net.SplitHostPort(strings.ToLower(address)) // an address that does not parse stays
		return name == gone.Name || slices.Contains(gone.OtherNames, name)
	})
	switch {
	case len(after) == len(before):
		return false, nil
	case len(after) > 0:
	case len(otherwise) > 0:
		after = otherwise
	default:
		return false, fmt.Errorf("%s in %s names no other host; add the remaining controllers there first", key, path)
	}
	d.plan.write(path, config.SetProperty(text, key, strings.Join(after, ",")), 0o600)
	return true, nil
}
