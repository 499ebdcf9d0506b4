package admin

import (
	"cmp"
	"context"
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

// ChooseCluster sets the connection flags that the command line lacks, and keeps a login with its own cluster. Only a
// command line that names both the address and the settings can send a login elsewhere, as with Kafka's tools.
func ChooseCluster(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	if cmd.Flag("bootstrap-server") == nil || isOffline(cmd) {
		return nil
	}
	if !TakesVariable(cmd, "bootstrap-server") && !command.Given(cmd, "bootstrap-server") {
		return nil
	}
	typed := typedLogin(cmd)
	typedAddress, isGiven := addressOnCommandLine(cmd, typed)
	typed.warnIfElsewhere(s.Err, typedAddress)
	if s.AsKafka {
		return nil
	}
	address, file := os.Getenv(BootstrapVariable), os.Getenv(ConfigVariable)
	if clientFileFlag(cmd) != "" || !TakesVariable(cmd, "command-config") {
		file = ""
	}
	switch {
	case address != "" && !isGiven:
		setFromVariable(cmd, "bootstrap-server", address)
	case address != "" && file != "" && !isAmong(typedAddress, address):
		fmt.Fprintf(s.Err, "%s is not used, because the command names another address than %s; give --command-config if it needs a login.\n",
			ConfigVariable, BootstrapVariable)
		return nil
	}
	if typedAddress == "" {
		if err := keepWithCluster(ctx, s, cmd, typed, ""); err != nil {
			return err
		}
	}
	if file == "" {
		return nil
	}
	setFromVariable(cmd, "command-config", file)
	props, _ := ReadProperties(file) // the tool reports the error
	login := Login{props, ConfigVariable, "name a node of that cluster, or give both the address and --command-config to use the file elsewhere"}
	return keepWithCluster(ctx, s, cmd, login, typedAddress)
}

// keepWithCluster takes the addresses that may not get a login out of the command's list.
func keepWithCluster(ctx context.Context, s *command.Streams, cmd *cobra.Command, login Login, typedAddress string) error {
	flag := "bootstrap-server"
	if command.Text(cmd, "bootstrap-controller") != "" {
		flag = "bootstrap-controller"
	}
	fallback := DefaultBootstrap
	if isPerfTest(cmd) {
		fallback = cmp.Or(login.Props["bootstrap.servers"], DefaultBootstrap)
	}
	addresses, err := ParseBootstrap(cmp.Or(command.Text(cmd, flag), typedAddress, fallback))
	if err != nil {
		return nil // the tool reports the error
	}
	if typedAddress == "" && IsFromVariable(cmd, flag) {
		login.WayOut = "that address is from " + BootstrapVariable + ", so " + login.WayOut
	} else if typedAddress == "" {
		login.WayOut = "that address is the default, so " + login.WayOut
	}
	admitted, err := login.Admit(ctx, s, addresses, flag == "bootstrap-controller")
	if err != nil || len(admitted) == len(addresses) {
		return err
	}
	return cmd.Flags().Set(flag, strings.Join(admitted, ","))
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
	return err == nil && len(without(addresses, others)) == 0
}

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

// addressOnCommandLine returns the address that the command line names. The perf tests also take it as a client setting.
func addressOnCommandLine(cmd *cobra.Command, typed Login) (address string, isGiven bool) {
	if given := command.GivenOf(cmd, "bootstrap-controller", "bootstrap-server"); len(given) > 0 {
		return command.Text(cmd, given[0]), true
	}
	if isPerfTest(cmd) {
		address, isGiven = typed.Props["bootstrap.servers"]
	}
	return address, isGiven
}

// typedLogin returns the client settings that the command line names, as a file or one by one.
func typedLogin(cmd *cobra.Command) Login {
	login := Login{map[string]string{}, "the command line", "choose the cluster with --bootstrap-server"}
	if flag := clientFileFlag(cmd); flag != "" {
		props, _ := ReadProperties(command.Text(cmd, flag)) // the tool reports the error
		maps.Copy(login.Props, props)
		login.Origin = "--" + flag
	}
	var pairs []string
	for _, flag := range command.GivenOf(cmd, "command-property", "producer-property", "consumer-property", "producer-props") {
		pairs = append(pairs, command.Texts(cmd, flag)...)
	}
	maps.Copy(login.Props, command.KeyValues(append(pairs, cmd.Flags().Args()...)))
	return login
}
