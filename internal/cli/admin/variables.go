package admin

import (
	"fmt"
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
	return cmd.Flags().Lookup(flag).Annotations[fromVariableKey] != nil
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

// ApplyVariables sets the connection flags that the command line lacks. It keeps a login from going to another cluster
// than its own, which is the one at the bootstrap.servers of the login's settings, or else at BootstrapVariable. Only
// a command line that names both the address and the settings can send a login elsewhere, as with Kafka's tools.
func ApplyVariables(s *command.Streams, cmd *cobra.Command) error {
	address, file := os.Getenv(BootstrapVariable), os.Getenv(ConfigVariable)
	if s.AsKafka || cmd.Flag("bootstrap-server") == nil || isOffline(cmd) {
		return nil
	}
	if !TakesVariable(cmd, "bootstrap-server") && !command.Given(cmd, "bootstrap-server") {
		return nil
	}
	if clientFileFlag(cmd) != "" || !TakesVariable(cmd, "command-config") {
		file = ""
	}
	own, isGiven := ownAddress(cmd)
	switch {
	case address != "" && !isGiven:
		if other, isSet := addressInSettings(cmd); isSet && !isSameCluster(other, address) {
			return fmt.Errorf("the client's settings are for %s, but %s is %s; choose the cluster with --bootstrap-server",
				command.Printable(other), BootstrapVariable, command.Printable(address))
		}
		setFromVariable(cmd, "bootstrap-server", address)
		own = address
	case address != "" && file != "" && !isAmong(own, address):
		fmt.Fprintf(s.Err, "%s is not used, because the command names another address than %s; give --command-config if it needs a login.\n",
			ConfigVariable, BootstrapVariable)
		return nil
	case own == "" && !isPerfTest(cmd): // which connects to the file's address
		own = DefaultBootstrap
	}
	if file == "" {
		return nil
	}
	props, _ := ReadProperties(file) // the tool reports the error
	if home := props["bootstrap.servers"]; home != "" && own != "" && !isSameCluster(home, own) {
		return fmt.Errorf("the client's settings in %s are for %s, but the command would connect to %s; choose the cluster with --bootstrap-server, "+
			"and give --command-config if that is another one", ConfigVariable, command.Printable(home), command.Printable(own))
	}
	setFromVariable(cmd, "command-config", file)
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

func setFromVariable(cmd *cobra.Command, flag, value string) {
	_ = cmd.Flags().Set(flag, value) // a string flag takes any value
	_ = cmd.Flags().SetAnnotation(flag, fromVariableKey, []string{value})
}

// isAmong reports whether all addresses of one list are in another.
func isAmong(list, other string) bool {
	addresses, err := ParseBootstrap(list)
	others, _ := ParseBootstrap(other)
	return err == nil && !slices.ContainsFunc(addresses, func(address string) bool { return !slices.Contains(others, address) })
}

// isSameCluster reports whether one list of addresses contains the other.
func isSameCluster(list, other string) bool { return isAmong(list, other) || isAmong(other, list) }

func isPerfTest(cmd *cobra.Command) bool { return strings.HasSuffix(cmd.Name(), "-perf-test") }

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

// ownAddress returns the address that the command line names. The perf tests also take it as a client setting.
func ownAddress(cmd *cobra.Command) (address string, isGiven bool) {
	if given := command.GivenOf(cmd, "bootstrap-controller", "bootstrap-server"); len(given) > 0 {
		return command.Text(cmd, given[0]), true
	}
	if !isPerfTest(cmd) {
		return "", false
	}
	return addressInSettings(cmd)
}

// addressInSettings returns bootstrap.servers from the client settings on the command line.
func addressInSettings(cmd *cobra.Command) (address string, isGiven bool) {
	var pairs []string
	for _, flag := range command.GivenOf(cmd, "command-property", "producer-property", "consumer-property", "producer-props") {
		pairs = append(pairs, command.Texts(cmd, flag)...)
	}
	pairs = append(pairs, cmd.Flags().Args()...)
	address, isGiven = command.KeyValues(pairs)["bootstrap.servers"]
	if file := clientFileFlag(cmd); file != "" && !isGiven {
		props, _ := ReadProperties(command.Text(cmd, file)) // the tool reports the error
		address, isGiven = props["bootstrap.servers"]
	}
	return address, isGiven
}
