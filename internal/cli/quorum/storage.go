package quorum

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/founding"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/uuid"
)

// NewStorage makes the command storage, which stands in for kafka-storage.
func NewStorage(s *command.Streams) *cobra.Command {
	// What kafka-storage.sh offers, in its words; scripts compare them. Ottla's own commands stand in the help.
	const choices = "info, format, check, version-mapping, feature-dependencies or random-uuid"
	cmd := &cobra.Command{
		Use:   "storage",
		Short: "Format and inspect a node's log directories",
		Long: `Format a node's log directories before its first start, as kafka-storage.sh does. Formatting stores
the cluster id, the node id and the cluster's initial controllers.`,
		Example: `  ottla storage format --cluster-id $(ottla storage random-uuid) --config server.properties --standalone
  ottla storage info --config server.properties`,
		Annotations: command.ReadAs(command.Argparse4j),
		Args:        command.UnknownSubcommand(choices),
		RunE:        func(cmd *cobra.Command, args []string) error { return command.Usage("name a subcommand: " + choices) },
	}
	info := &cobra.Command{
		Use: "info --config FILE", Short: "Show the ids stored in a node's log directories", Args: command.ArgparseNoArgs,
		RunE: func(cmd *cobra.Command, args []string) error { return storageInfo(s, cmd) },
	}
	info.Flags().StringP("config", "c", "", "the node's properties `file`")
	random := &cobra.Command{
		Use: "random-uuid", Short: "Print an id for a new cluster", Args: command.ArgparseNoArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			fmt.Fprintln(s.Out, uuid.Draw(func(b []byte) { _, _ = rand.Read(b) }))
			return nil
		},
	}
	command.Declare(info, command.Prints)
	command.Declare(random, command.Prints)
	cmd.AddCommand(newStorageFormat(s), info, newStorageCheck(s), newVersionMapping(s), newFeatureDependencies(s), random)
	return cmd
}

func newStorageFormat(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "format --config FILE --cluster-id ID [flags]",
		Short: "Format the directories of a node",
		Long: `Format the directories of a node. A controller whose configuration has no controller.quorum.voters needs one of
--found-or-join, --standalone, --initial-controllers and --no-initial-controllers.

With --found-or-join, all nodes take the same command, in any order, and again after a disk was replaced. The first of
controller.quorum.bootstrap.servers founds the cluster once all the others run and none has seen an election. It joins if any has.
If some do not answer yet, the command names them and returns, and the server waits for them. All other nodes join. A controller that
names only itself founds at once. The command leaves formatted directories alone, and refuses one whose disk is in /etc/fstab but is not mounted.`,
		Args: command.ArgparseNoArgs,
		RunE: func(cmd *cobra.Command, args []string) error { return storageFormat(s, cmd) },
	}
	f := cmd.Flags()
	f.StringP("config", "c", "", "the node's properties `file`")
	f.StringP("cluster-id", "t", "", "the cluster's `id`, the same for all nodes")
	f.Bool("found-or-join", false, "join the cluster, or found it if the other controllers confirm that there is none")
	f.BoolP("standalone", "s", false, "make this controller the only initial voter")
	f.BoolP("no-initial-controllers", "N", false, "store no voters; the node joins an existing quorum")
	f.StringP("initial-controllers", "I", "", "the initial voters as `id@host:port:directory-id,...`; the same on all of them")
	f.BoolP("ignore-formatted", "g", false, "skip directories that are formatted already")
	f.StringP("release-version", "r", "", "the `release` that sets the initial feature levels (default "+metadata.LatestVersion.String()+")")
	f.StringArrayP("feature", "f", nil, "the level of a feature, `feature=level`; may be repeated")
	f.StringArrayP("add-scram", "S", nil, "an initial SCRAM `credential`, such as SCRAM-SHA-256=[name=alice,password=secret]; "+
		"may be repeated")
	return command.Declare(cmd, command.Changes)
}

// nodeConfig reads the file that --config names.
func nodeConfig(cmd *cobra.Command) (*config.Node, error) {
	path := command.Text(cmd, "config")
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read the configuration: %w", err)
	}
	return config.Load(path, text)
}

func storageFormat(s *command.Streams, cmd *cobra.Command) error {
	f := cmd.Flags()
	if err := errors.Join(
		command.ArgparseOneOf(cmd, "standalone", "no-initial-controllers", "initial-controllers", "found-or-join"),
		command.ArgparseRequired(cmd, "cluster-id", "config"),
	); err != nil {
		return err
	}
	cfg, err := nodeConfig(cmd)
	if err != nil {
		return err
	}
	o := format.Options{Config: cfg}
	o.ClusterID, _ = f.GetString("cluster-id")
	o.Standalone, _ = f.GetBool("standalone")
	o.NoInitialControllers, _ = f.GetBool("no-initial-controllers")
	o.InitialControllers, _ = f.GetString("initial-controllers")
	o.IgnoreFormatted, _ = f.GetBool("ignore-formatted")
	o.Scram, _ = f.GetStringArray("add-scram")
	if err := featureFlags(cmd, &o); err != nil {
		return err
	}
	if command.Given(cmd, "initial-controllers") && o.InitialControllers == "" {
		return errors.New("--initial-controllers lists no controller")
	}
	if foundsOrJoins, _ := f.GetBool("found-or-join"); foundsOrJoins {
		return foundOrJoin(s, o)
	}
	e := real.New(real.Options{})
	o.Now = e.Now()
	res, err := format.Format(e.FS(), e.Rand(), o)
	printFormatted(s, res, err)
	// A start script passes --ignore-formatted, and must still start a broker that has lost one of its disks.
	if len(res.Unreadable) > 0 && !o.IgnoreFormatted {
		s.MarkIncomplete()
	}
	return err
}

func foundOrJoin(s *command.Streams, o format.Options) error {
	res, outlook, err := founding.Format(o)
	if err == nil && len(res.Formatted) == 0 {
		printFormatted(s, res, nil)
		return nil
	}
	printUnreadable(s, res)
	for _, d := range res.Formatted {
		fmt.Fprintf(s.Out, "Formatting %s for node %d of cluster %s.\n", d.Path, o.Config.NodeID, o.ClusterID)
	}
	if err == nil {
		fmt.Fprint(s.Out, outlook)
	}
	return err
}

func printUnreadable(s *command.Streams, res *format.Result) {
	for _, dir := range res.Unreadable {
		fmt.Fprintf(s.Out, "I/O error trying to read log directory %s. Ignoring...\n", dir)
	}
}

// printFormatted says what was done, in Kafka's words.
func printFormatted(s *command.Streams, res *format.Result, err error) {
	printUnreadable(s, res)
	switch {
	case len(res.Records) > 0:
		fmt.Fprintln(s.Out, bootstrapText(res.Records))
	case err == nil:
		fmt.Fprintln(s.Out, "All of the log directories are already formatted.")
	}
	for _, d := range res.Formatted {
		fmt.Fprintf(s.Out, "Formatting %s %s with metadata.version %s.\n", d.Kind, d.Path, res.Release)
	}
}

// featureFlags reads --release-version and --feature. The last of a feature's levels counts.
func featureFlags(cmd *cobra.Command, o *format.Options) error {
	release := command.Text(cmd, "release-version")
	if command.Given(cmd, "release-version") {
		last := metadata.LatestVersion
		if o.Config.Bool("unstable.feature.versions.enable") {
			last = metadata.TestingVersion
		}
		var err error
		if o.Release, err = parseRelease(release, last); err != nil {
			return err
		}
	}
	for _, text := range command.Texts(cmd, "feature") {
		name, level, err := parseFeature(text)
		if err != nil {
			return err
		}
		if o.Features == nil {
			o.Features = map[string]int16{}
		}
		if err := command.PutSetting(cmd, o.Features, name, level); err != nil {
			return err
		}
	}
	return nil
}

// bootstrapText is how Kafka prints the records of a bootstrap snapshot, but for the keys of credentials: who can read them can try
// passwords at leisure.
func bootstrapText(records []metadata.Versioned) string {
	var items []string
	level := int16(0)
	for _, v := range records {
		text := ""
		switch r := v.Record.(type) {
		case *metadata.FeatureLevelRecord:
			if r.Name == metadata.FeatureMetadata {
				level = r.FeatureLevel
			}
			text = fmt.Sprintf("FeatureLevelRecord(name='%s', featureLevel=%d)", r.Name, r.FeatureLevel)
		case *metadata.UserScramCredentialRecord:
			text = fmt.Sprintf("UserScramCredentialRecord(name='%s', mechanism=%d, salt=[hidden], storedKey=[hidden], serverKey=[hidden], iterations=%d)",
				r.Name, r.Mechanism, r.Iterations)
		}
		items = append(items, fmt.Sprintf("ApiMessageAndVersion(%s at version %d)", text, v.Version))
	}
	return fmt.Sprintf("Bootstrap metadata: BootstrapMetadata(records=[%s], metadataVersionLevel=%d, source=format command)",
		strings.Join(items, ", "), level)
}

func storageInfo(s *command.Streams, cmd *cobra.Command) error {
	if err := command.ArgparseRequired(cmd, "config"); err != nil {
		return err
	}
	cfg, err := nodeConfig(cmd)
	if err != nil {
		return err
	}
	info := format.ReadInfo(real.New(real.Options{}).FS(), cfg)
	printList(s, "Found log directory", "Found log directories", info.Found)
	if info.Metadata != nil {
		fmt.Fprintf(s.Out, "Found metadata: %s\n\n", metaText(*info.Metadata))
	}
	printList(s, "Found problem", "Found problems", info.Problems)
	if len(info.Problems) > 0 {
		return command.Exit(1)
	}
	return nil
}

// printList writes a title, the items indented, and an empty line; nothing if there are none.
func printList(s *command.Streams, one, many string, items []string) {
	switch len(items) {
	case 0:
		return
	case 1:
		many = one
	}
	fmt.Fprintf(s.Out, "%s:\n", many)
	for _, item := range items {
		fmt.Fprintf(s.Out, "  %s\n", item)
	}
	fmt.Fprintln(s.Out)
}

// metaText is how Kafka prints meta.properties.
func metaText(p checkpoint.MetaProperties) string {
	fields := []string{"version=" + strconv.Itoa(p.Version)}
	if p.Version > 0 {
		fields = append(fields, "node.id="+strconv.Itoa(int(p.NodeID)))
	} else if p.NodeID != -1 {
		fields = append(fields, "broker.id="+strconv.Itoa(int(p.NodeID)))
	}
	if p.Version > 0 || p.ClusterID != "" {
		fields = append(fields, "cluster.id="+p.ClusterID)
	}
	if !p.DirectoryID.IsZero() {
		fields = append(fields, "directory.id="+p.DirectoryID.String())
	}
	slices.Sort(fields)
	return "{" + strings.Join(fields, ", ") + "}"
}
