package admin

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
)

// The variables that are the defaults of --bootstrap-server and --command-config.
const (
	BootstrapVariable = "OTTLA_BOOTSTRAP_SERVER"
	ConfigVariable    = "OTTLA_COMMAND_CONFIG"
)

// fromVariableKey is the annotation of a flag that a variable has set.
const fromVariableKey = "from-variable"

// IsFromVariable reports whether a variable has set a flag.
func IsFromVariable(cmd *cobra.Command, flag string) bool {
	return VariableOf(cmd, flag) != ""
}

// VariableOf returns the name of the variable that has set a flag, or "".
func VariableOf(cmd *cobra.Command, flag string) string {
	if f := cmd.Flags().Lookup(flag); f != nil {
		return strings.Join(f.Annotations[fromVariableKey], "")
	}
	return ""
}

// TakesVariable reports whether a variable may set a command's --bootstrap-server or --command-config. It may not
// if the command lacks that flag, or gives it a special meaning.
func TakesVariable(cmd *cobra.Command, flag string) bool {
	switch path := cmd.CommandPath(); {
	case cmd.Flag(flag) == nil, strings.HasPrefix(path, "ottla container"):
		return false
	case path == "ottla backup verify": // the flag asks for a comparison
		return flag != "bootstrap-server"
	case path == "ottla metadata-quorum add-controller": // the file is the new controller's
		return flag != "command-config"
	}
	return true
}

// ChooseCluster sets the connection flags that the command line lacks, and warns if a login goes to an address that its
// settings do not name. The address is the flag's, else the variable's, else that of the settings, else DefaultBootstrap.
func ChooseCluster(s *command.Streams, cmd *cobra.Command) error {
	if cmd.Flag("bootstrap-server") == nil || isOffline(cmd) {
		return nil
	}
	if !TakesVariable(cmd, "bootstrap-server") && !command.Given(cmd, "bootstrap-server") {
		return nil
	}
	if !s.AsKafka {
		if err := completeAddress(s, cmd); err != nil {
			return err
		}
	}
	props, file := flagSettings(cmd)
	address, isGiven := chosenAddress(cmd, props)
	if !isGiven {
		address, _ = Bootstrap(s, cmd)
	}
	if OwnAddresses(file) != "" { // a single setting may have replaced the file's
		props["bootstrap.servers"] = file["bootstrap.servers"]
	}
	addresses, _ := ParseBootstrap(address) // the tool reports the error
	WarnIfElsewhere(s.Err, props, addresses)
	return nil
}

// completeAddress sets the flags from the variables, and then from the client settings.
func completeAddress(s *command.Streams, cmd *cobra.Command) error {
	for _, flag := range command.GivenOf(cmd, "bootstrap-server", "bootstrap-controller") {
		if command.Text(cmd, flag) == "" { // as from a shell variable that is not set
			return command.Usagef("--%s is empty; give host:port, or leave the flag out", flag)
		}
	}
	if flag := clientFileFlag(cmd); flag != "" && command.Text(cmd, flag) == "" {
		if _, hasAddress := chosenAddress(cmd, nil); !hasAddress {
			return command.Usagef("--%s is empty, and no flag names an address; give a file, or leave the flag out", flag)
		}
	}
	if err := applyVariables(s, cmd); err != nil {
		return err
	}
	return applySettings(cmd)
}

// applySettings sends a command line without an address to the cluster that its client settings name.
func applySettings(cmd *cobra.Command) error {
	props, _ := flagSettings(cmd)
	if _, isGiven := chosenAddress(cmd, props); isGiven {
		return nil
	}
	flag, address := "bootstrap-server", strings.Trim(props["bootstrap.servers"], ", \t")
	if address == "" {
		flag = "bootstrap-controller"
		address = strings.Trim(props["bootstrap.controllers"], ", \t")
	}
	switch {
	case address == "":
		return nil
	case cmd.Flag(flag) == nil:
		return fmt.Errorf("the client's settings name only the controllers %s, and %s needs a broker; add --bootstrap-server",
			command.Printable(address), cmd.CommandPath())
	case IsFromVariable(cmd, "command-config"):
		setFromVariable(cmd, flag, address, ConfigVariable)
		return nil
	}
	return cmd.Flags().Set(flag, address)
}

// applyVariables never combines a variable with a part of the command line that is for another cluster.
func applyVariables(s *command.Streams, cmd *cobra.Command) error {
	address, file := os.Getenv(BootstrapVariable), os.Getenv(ConfigVariable)
	if clientFileFlag(cmd) != "" || !TakesVariable(cmd, "command-config") {
		file = ""
	}
	props, _ := flagSettings(cmd)
	typed, isGiven := chosenAddress(cmd, props)
	switch own := props["bootstrap.servers"]; {
	case address == "":
	case !isGiven && own != "" && !IsAmong(own, address) && !IsAmong(address, own):
		return fmt.Errorf("the client's settings are for %s, but %s is %s; choose the cluster with --bootstrap-server",
			command.Printable(own), BootstrapVariable, command.Printable(address))
	case !isGiven:
		setFromVariable(cmd, "bootstrap-server", address, BootstrapVariable)
	case file != "" && !IsAmong(typed, address):
		fmt.Fprintf(s.Err, "%s is not used, because the command names another address than %s; give --command-config if it needs a login.\n",
			ConfigVariable, BootstrapVariable)
		return nil
	}
	if file != "" {
		setFromVariable(cmd, "command-config", file, ConfigVariable)
	}
	return nil
}

// isOffline reports whether a command line connects to nothing, although its command has --bootstrap-server.
func isOffline(cmd *cobra.Command) bool {
	return slices.Contains([]string{"recover", "version-mapping", "feature-dependencies"}, cmd.Name()) ||
		len(command.GivenOf(cmd, "snapshot", "version", "validate-regex", "to-kafka")) > 0
}

// identityKeys make a client take the place of an application: it would move the offsets of its group, or fence one of
// its members or its producer.
var identityKeys = []string{"group.id", "group.instance.id", "transactional.id"}

// ReadFlagFile reads the properties file that a flag names. If ConfigVariable has set the flag, it leaves out
// identityKeys with a warning, because nothing on the command line shows them.
func ReadFlagFile(cmd *cobra.Command, flag string) (map[string]string, error) {
	props, err := ReadProperties(command.Text(cmd, flag))
	if len(props) == 0 || !IsFromVariable(cmd, flag) {
		return props, err
	}
	for _, key := range identityKeys {
		if props[key] != "" && (key != "group.id" || props[key] != command.Text(cmd, "group")) {
			fmt.Fprintf(cmd.ErrOrStderr(), "Warning: %s is ignored, because only %s names it; give that file with --command-config to use it.\n", key, ConfigVariable)
		}
		delete(props, key)
	}
	return props, nil
}

func setFromVariable(cmd *cobra.Command, flag, value, variable string) {
	_ = cmd.Flags().Set(flag, value) // a string flag takes any value
	_ = cmd.Flags().SetAnnotation(flag, fromVariableKey, []string{variable})
}

// clientFileFlag returns the given flag that names a file of client settings, under any of its names.
func clientFileFlag(cmd *cobra.Command) string {
	names := []string{"command-config", "consumer.config", "consumer-config", "producer.config", "admin.config"}
	if cmd.HasParent() && cmd.Parent().Name() == "cluster" {
		names = append(names, "config")
	}
	if given := command.GivenOf(cmd, names...); len(given) > 0 {
		return given[0]
	}
	return ""
}

// chosenAddress returns the address that a flag names. The perf tests also take it as a client setting.
func chosenAddress(cmd *cobra.Command, props map[string]string) (address string, isGiven bool) {
	if given := command.GivenOf(cmd, "bootstrap-controller", "bootstrap-server"); len(given) > 0 {
		return command.Text(cmd, given[0]), true
	}
	if strings.HasSuffix(cmd.Name(), "-perf-test") {
		address, isGiven = props["bootstrap.servers"]
	}
	return address, isGiven
}

// flagSettings returns all client settings that the flags name, as a file or one by one, and those of the file alone.
func flagSettings(cmd *cobra.Command) (all, file map[string]string) {
	if flag := clientFileFlag(cmd); flag != "" {
		file, _ = ReadProperties(command.Text(cmd, flag)) // the tool reports the error
	}
	var pairs []string
	for _, flag := range command.GivenOf(cmd, "command-property", "producer-property", "consumer-property", "producer-props") {
		pairs = append(pairs, command.Texts(cmd, flag)...)
	}
	all = map[string]string{}
	maps.Copy(all, file)
	for _, pair := range append(pairs, cmd.Flags().Args()...) { // the tool reports a repeated key
		key, value, _ := strings.Cut(pair, "=")
		all[key] = value
	}
	return all, file
}
