package setup

import (
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
)

const defaultDir = "ottla-cluster"

// NewInit makes the command init.
func NewInit(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "init [HOST...] [flags]",
		Short: "Write the certificates and settings of a secured cluster",
		Long: `Write a directory with all that a secured cluster needs: a CA, an administrator's client file, and for each host its
certificate, its server.properties and install.sh, the one command to run there.

Each HOST is the name or IP address by which the other nodes and the clients reach it. The first three are brokers and
controllers, and further ones are brokers. One host gives a single node. The cluster has TLS on every listener, SCRAM for
applications, ACLs, three replicas, and an fsync before each acknowledgement.

In that directory, run it with --add to add brokers, or without a new host to renew all certificates, which last a year. It keeps
the CA, the ids and your settings. A new broker gets a copy of the last broker's server.properties. A second cluster needs its own --dir.

If a key has leaked or the CA expires, --new-ca changes the CA in three steps, while the cluster runs. Each step also updates the client
files in the directory. Only the steps sign and drop contact the hosts, to check the step before.`,
		Example: `  ottla init kafka-1 kafka-2 kafka-3
  ottla init --controllers ctl-1,ctl-2,ctl-3 kafka-1 kafka-2 kafka-3 --rack kafka-1=a,kafka-2=b,kafka-3=c
  ottla init --add kafka-4    # in the directory: add a broker
  ottla init                  # in the directory: renew the certificates
  ottla init --new-ca trust   # in the directory: begin a change of the CA`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error { return runInit(s, cmd, args) },
	}
	f := cmd.Flags()
	f.String("dir", "", "the `directory` to write (default: the current one if it is from ottla init, else "+defaultDir+")")
	f.Bool("add", false, "add each HOST as a broker to the cluster of an existing directory")
	f.String("remove", "", "take this `host`, which has left the cluster, out of the directory's files")
	f.StringSlice("controllers", nil, "three or five `hosts` that are only controllers; each HOST is then only a broker")
	f.StringSlice("rack", nil, "a broker's rack or zone, as `HOST=RACK`; give one for each broker, or none")
	f.StringSlice("name", nil, "a further name or IP address for a host's certificate, as `HOST=NAME`")
	f.String("data-dir", "", "the `path` of the new hosts' data (default "+defaultDataDir+")")
	addNewCAFlags(cmd)
	return command.Declare(cmd, command.Changes)
}

func runInit(s *command.Streams, cmd *cobra.Command, args []string) error {
	r, err := readRequest(cmd, args)
	if err != nil {
		return err
	}
	path := command.Text(cmd, "dir")
	switch {
	case command.Given(cmd, "dir") && path == "":
		return command.Usage("--dir is empty; name a directory, or leave the flag out")
	case path == "" && exists(layoutFile):
		path = "."
	case path == "":
		path = defaultDir
	}
	if command.Given(cmd, "remove") {
		return runRemove(s.Out, cmd, path, args)
	}
	done, err := writeDirectory(cmd.Context(), path, r, time.Now())
	if err != nil {
		return err
	}
	done.printWarnings(s.Err)
	if done.step == "" {
		done.printSteps(s.Out)
	} else {
		done.printStep(s.Out)
	}
	return nil
}

func (d *directory) printWarnings(w io.Writer) {
	switch {
	case len(d.Hosts) == 1 && d.isNew:
		fmt.Fprintln(w, "Warning: a single node has no replica. It stops with its host, and loses its records with its disk. For production, name three hosts.")
	case d.hasOneController && len(d.added) > 0 && !d.isNew:
		fmt.Fprintf(w, "Warning: %s stays the only controller, and topics keep one replica. To change that, see %s\n",
			d.Hosts[0].Name, command.ManualURL+"guide/add-a-controller.md")
	}
	for _, warning := range d.warnings {
		fmt.Fprintln(w, "Warning:", warning)
	}
	switch {
	case d.step != "":
	case d.CAs.isChanging():
		fmt.Fprintf(w, "Warning: the change of the CA has stopped after the step %s, so the old CA is still trusted; see %s\n", d.CAs.Step, newCAPage)
	case d.notAfter.Equal(d.authority.NotAfter()):
		fmt.Fprintf(w, "Warning: the CA expires on %s, and the certificates with it. Change it before that; see %s\n", d.notAfter.Format(time.DateOnly), newCAPage)
	}
}

func (d *directory) printSteps(w io.Writer) {
	until := d.notAfter.Format(time.DateOnly)
	switch {
	case d.isNew:
		fmt.Fprintf(w, "Wrote cluster %s to %s. Keep that directory safe: its %s can make anybody an administrator.\n", d.ClusterID, d.path, caKeyFile)
		fmt.Fprintf(w, "The certificates last until %s. To renew them, run ottla init there.\n", until)
	case len(d.added) > 0:
		for _, h := range d.added {
			fmt.Fprintf(w, "Added %s to cluster %s as broker %d. Its certificate lasts until %s.\n", h.Name, d.ClusterID, h.ID, until)
		}
	default:
		fmt.Fprintf(w, "Renewed the certificates of cluster %s until %s, also the one in %s. No node needs a restart.\n", d.ClusterID, until, adminFile)
	}
	if len(d.added) > 0 {
		fmt.Fprint(w, "\nInstall Ottla on each new host. Then run these commands, for the hosts in any order:\n\n")
	} else {
		fmt.Fprint(w, "\nRun these commands, for the hosts in any order:\n\n")
	}
	d.printInstallation(w, d.issued)
	fmt.Fprintf(w, "  export OTTLA_COMMAND_CONFIG=$PWD/%s\n  ottla health --wait 2m\n", adminFile)
}

func (d *directory) printInstallation(w io.Writer, hosts []*host) {
	if filepath.Clean(d.path) != "." {
		fmt.Fprintf(w, "  cd %s\n", shellWord(d.path))
	}
	for _, h := range hosts {
		fmt.Fprintf(w, "  %s\n", installCommand(h.Name))
	}
}

func installCommand(host string) string {
	source, target := host, host
	if strings.Contains(host, ":") { // scp would take an IPv6 address for a host and a path
		source, target = "./"+host, "'["+host+"]'"
	}
	return fmt.Sprintf("scp -r %s %s: && ssh -t %s sudo sh %[3]s/%s", source, target, host, installFile)
}

var plainWord = regexp.MustCompile(`^[\w./][\w./@+-]*$`)

func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
