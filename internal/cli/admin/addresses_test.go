package admin

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
)

func TestWhichSettingsGetAWarningAtAnotherAddress(t *testing.T) {
	t.Setenv(BootstrapVariable, "")
	t.Setenv(ConfigVariable, "")
	for _, c := range []struct{ address, settings, want string }{
		{"b:1", "bootstrap.servers=a:1 security.protocol=sasl_ssl", "their login goes to b:1."},
		{"a:1,b:1", "bootstrap.servers=A:1,c:1 security.protocol=SASL_SSL", "their login goes to b:1."},
		{"b:1", "bootstrap.servers=a:1 security.protocol=SSL ssl.keystore.location=k.p12", "their login goes to b:1."},
		{"b:1", "bootstrap.controllers=a:1 security.protocol=SSL ssl.keystore.key=k", "their login goes to b:1."},
		{"", "bootstrap.servers=a:1 security.protocol=SASL_SSL", ""},
		{"b:1", "bootstrap.servers=a:1,prod security.protocol=SASL_SSL", "are for a:1,prod, but their login goes to b:1."},
		{"", "bootstrap.servers=127.0.0.1:9092 security.protocol=SASL_SSL", ""},
		{"b:1", "bootstrap.servers=a:1 security.protocol=SSL", ""},
		{"b:1", "bootstrap.servers=a:1 sasl.jaas.config=unused", ""},
		{"b:1", "security.protocol=SASL_SSL", ""},
	} {
		cmd, args := &cobra.Command{}, strings.Fields(c.settings)
		Flags(cmd)
		if c.address != "" {
			args = append(args, "-b", c.address)
		}
		if err := cmd.ParseFlags(args); err != nil {
			t.Fatal(err)
		}
		var errs strings.Builder
		err := ChooseCluster(&command.Streams{Err: &errs}, cmd)
		if got := errs.String(); err != nil || !strings.Contains(got, c.want) || strings.Count(got, "\n") != min(len(c.want), 1) {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

func TestTheOrderOfAddresses(t *testing.T) {
	for _, c := range []struct {
		name, flags, variable, file string
		isVariablesFile, asKafka    bool
		want                        string
	}{
		{name: "nothing", want: DefaultBootstrap},
		{name: "a file without an address", file: "client.id=a", want: DefaultBootstrap},
		{name: "a file", file: "bootstrap.servers=file:1", want: "file:1"},
		{name: "the variable's file", file: "bootstrap.servers=file:1", isVariablesFile: true, want: "file:1"},
		{name: "both kinds of node", file: "bootstrap.servers=file:1\nbootstrap.controllers=c:1", want: "file:1"},
		{name: "only controllers", file: "bootstrap.controllers=c:1", want: "error: the client's settings name only the controllers c:1"},
		{name: "both variables", variable: "var:1", file: "bootstrap.servers=file:1", isVariablesFile: true, want: "var:1"},
		{name: "a variable against a typed file", variable: "var:1", file: "bootstrap.servers=file:1", want: "error: the client's settings are for"},
		{name: "a flag", flags: "-b flag:1", variable: "var:1", file: "bootstrap.servers=file:1", want: "flag:1"},
		{name: "an empty flag", flags: "--bootstrap-server=", file: "bootstrap.servers=file:1", want: "error: --bootstrap-server is empty"},
		{name: "Kafka's name", file: "bootstrap.servers=file:1", asKafka: true, want: "none"},
	} {
		file := filepath.Join(t.TempDir(), "client.properties")
		if err := os.WriteFile(file, []byte(c.file), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv(BootstrapVariable, c.variable)
		t.Setenv(ConfigVariable, "")
		cmd, args := &cobra.Command{}, strings.Fields(c.flags)
		if c.isVariablesFile {
			t.Setenv(ConfigVariable, file)
		} else if c.file != "" {
			args = append(args, "--command-config", file)
		}
		Flags(cmd)
		if err := cmd.ParseFlags(args); err != nil {
			t.Fatal(err)
		}
		s := &command.Streams{Err: io.Discard, AsKafka: c.asKafka}
		err := ChooseCluster(s, cmd)
		got, _ := Bootstrap(s, cmd)
		if err != nil {
			got = "error: " + err.Error()
		}
		if !strings.HasPrefix(cmp.Or(got, "none"), c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
