package quorum

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/metadata"
)

// NewFeatures makes the command features, which stands in for kafka-features.
func NewFeatures(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "features",
		Short: "Show the features of a cluster, and raise or lower their levels",
		Long: `Show a cluster's features and raise or lower their levels, as kafka-features.sh does. The feature
metadata.version determines which records the controllers may write; the others follow the release.`,
		Example: `  ottla features describe
  ottla features upgrade --release-version 4.4 --dry-run
  ottla features downgrade --feature transaction.version=1`,
		Annotations: command.ReadAs(command.Argparse4j),
		Args:        command.ArgparseChoice("describe", "upgrade", "downgrade", "disable", "version-mapping", "feature-dependencies"),
		RunE: func(*cobra.Command, []string) error {
			return command.Usage("name a subcommand: describe, upgrade, downgrade or disable")
		},
	}
	p := cmd.PersistentFlags()
	p.StringP("bootstrap-server", "b", "", "brokers to ask, as `host:port[,host:port]` (default "+admin.DefaultBootstrap+")")
	p.String("bootstrap-controller", "", "controllers to ask instead, as `host:port[,host:port]`")
	p.String("command-config", "", "a properties `file` of client settings")

	describe := featureCommand(s, "describe", "Show each feature's supported and finalized levels", describeFeatures)
	describe.Flags().Int32("node-id", -1, "the `id` of the node to ask (default: any)")
	upgrade := featureCommand(s, "upgrade", "Raise the levels of features", func(ctx context.Context, f *features) error {
		return f.change(ctx, featureUpgrade)
	})
	downgrade := featureCommand(s, "downgrade", "Lower the levels of features", func(ctx context.Context, f *features) error {
		return f.change(ctx, f.downgradeType())
	})
	disable := featureCommand(s, "disable", "Set the levels of features to zero", disableFeatures)
	for _, c := range []*cobra.Command{upgrade, downgrade} {
		c.Flags().String("release-version", "", "set all features to the levels of a `release`, such as 4.4")
		c.Flags().String("metadata", "", "the `level` of metadata.version, such as 4.3-IV0 (deprecated)")
	}
	for _, c := range []*cobra.Command{upgrade, downgrade, disable} {
		c.Flags().StringArray("feature", nil, "a `feature`, with =LEVEL except for disable; may be repeated")
		c.Flags().Bool("dry-run", false, "validate the change without making it")
		command.Declare(c, command.Changes)
		command.DeclareFlags(c, command.Prints, "dry-run")
		if c != upgrade {
			c.Flags().Bool("unsafe", false, "downgrade even if metadata may be lost")
		}
	}
	cmd.AddCommand(command.Declare(describe, command.Prints), upgrade, downgrade, disable, newVersionMapping(s), newFeatureDependencies(s))
	return cmd
}

// features is one run of the tool.
type features struct {
	*admin.Client
	cmd *cobra.Command
}

// featureCommand makes a subcommand that asks the cluster.
func featureCommand(s *command.Streams, name, short string, run func(context.Context, *features) error) *cobra.Command {
	return &cobra.Command{Use: name + " [flags]", Short: short, Args: command.ArgparseNoArgs, RunE: func(cmd *cobra.Command, _ []string) error {
		if err := command.ArgparseOneOf(cmd, "bootstrap-server", "bootstrap-controller"); err != nil {
			return err
		}
		if admin.Unaddressed(s, cmd) {
			return command.Usage("give exactly one of --bootstrap-server and --bootstrap-controller")
		}
		a, err := admin.Dial(cmd.Context(), s, cmd)
		if err != nil {
			return err
		}
		defer a.Close()
		return run(cmd.Context(), &features{a, cmd})
	}}
}

func describeFeatures(ctx context.Context, f *features) error {
	req := admin.NewAPIVersionsRequest()
	var answer kmsg.Response
	var err error
	if id, _ := f.cmd.Flags().GetInt32("node-id"); command.Given(f.cmd, "node-id") {
		answer, err = f.AskNode(ctx, id, "describeFeatures", req)
	} else {
		answer, err = f.Ask(ctx, "describeFeatures", req)
	}
	if err != nil {
		return err
	}
	versions := answer.(*kmsg.ApiVersionsResponse)
	if err := admin.AnswerError(versions.ErrorCode, nil); err != nil {
		return err
	}
	finalized := map[string]int16{}
	for _, at := range versions.FinalizedFeatures {
		finalized[at.Name] = at.MaxVersionLevel
	}
	epoch := "-"
	if versions.FinalizedFeaturesEpoch >= 0 {
		epoch = strconv.FormatInt(versions.FinalizedFeaturesEpoch, 10)
	}
	supported := map[string]kmsg.ApiVersionsResponseSupportedFeature{}
	for _, at := range versions.SupportedFeatures {
		supported[at.Name] = at
	}
	for _, name := range slices.Sorted(maps.Keys(supported)) {
		fmt.Fprintf(f.Out, "Feature: %-40s  SupportedMinVersion: %-15s  SupportedMaxVersion: %-15s  FinalizedVersionLevel: %-15s  Epoch: %s\n", name,
			featureLevel(name, supported[name].MinVersion), featureLevel(name, supported[name].MaxVersion), featureLevel(name, finalized[name]), epoch)
	}
	return nil
}

// featureLevel is a level as people write it: that of metadata.version has a name.
func featureLevel(feature string, level int16) string {
	if v := metadata.Version(level); feature == metadata.FeatureMetadata {
		if !v.Known() {
			return fmt.Sprintf("UNKNOWN [%d]", level)
		}
		return v.String()
	}
	return strconv.Itoa(int(level))
}

// Types of an update, as UpdateFeatures has them.
const (
	featureUpgrade         int8 = 1
	featureSafeDowngrade   int8 = 2
	featureUnsafeDowngrade int8 = 3
)

func (f *features) downgradeType() int8 {
	if command.Given(f.cmd, "unsafe") {
		return featureUnsafeDowngrade
	}
	return featureSafeDowngrade
}

// change raises or lowers levels.
func (f *features) change(ctx context.Context, kind int8) error {
	release := command.Text(f.cmd, "release-version")
	version := command.Text(f.cmd, "metadata")
	list := command.Texts(f.cmd, "feature")
	levels := map[string]int16{}
	if release != "" {
		if version != "" || len(list) > 0 {
			return errors.New("--release-version sets every feature, so it excludes --feature and --metadata")
		}
		v, err := parseRelease(release, metadata.TestingVersion)
		if err != nil {
			return err
		}
		levels[metadata.FeatureMetadata] = int16(v)
		for _, name := range mappedFeatures {
			levels[name] = metadata.LookupFeature(name).Default(v)
		}
	}
	if version != "" {
		fmt.Fprintln(f.Out, " `metadata` flag is deprecated and may be removed in a future release.")
		v, err := parseRelease(version, metadata.TestingVersion)
		if err != nil {
			return err
		}
		levels[metadata.FeatureMetadata] = int16(v)
	}
	for _, text := range list {
		name, level, err := parseFeature(text)
		if err != nil {
			return err
		}
		if _, twice := levels[name]; twice {
			return fmt.Errorf("--feature names %s twice", name)
		}
		levels[name] = level
	}
	return f.update(ctx, levels, kind)
}

// parseFeature reads feature=level.
func parseFeature(text string) (string, int16, error) {
	name, number, ok := strings.Cut(text, "=")
	if !ok {
		return "", 0, fmt.Errorf("--feature %s has no level; write feature=level", text)
	}
	number = strings.TrimSpace(number)
	level, err := strconv.ParseInt(number, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("--feature %s: level %q is not a 16-bit number", text, number)
	}
	return strings.TrimSpace(name), int16(level), nil
}

func disableFeatures(ctx context.Context, f *features) error {
	levels := map[string]int16{}
	for _, name := range command.Texts(f.cmd, "feature") {
		if _, twice := levels[name]; twice {
			return fmt.Errorf("--feature names %s twice", name)
		}
		levels[name] = 0
	}
	return f.update(ctx, levels, f.downgradeType())
}

// update sends the levels and says what became of each. All succeed, or none.
func (f *features) update(ctx context.Context, levels map[string]int16, kind int8) error {
	op := f.cmd.Name()
	if len(levels) == 0 {
		return fmt.Errorf("nothing to %s; name a feature with --feature", op)
	}
	if kind == featureUpgrade {
		if err := f.checkMinISR(ctx, levels); err != nil {
			return err
		}
	}
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis, req.ValidateOnly = 30000, command.Given(f.cmd, "dry-run")
	for _, name := range slices.Sorted(maps.Keys(levels)) {
		u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
		u.Feature, u.MaxVersionLevel, u.UpgradeType = name, levels[name], kind
		req.FeatureUpdates = append(req.FeatureUpdates, u)
	}
	answer, err := f.Ask(ctx, "updateFeatures", req)
	if err != nil {
		return err
	}
	updated := answer.(*kmsg.UpdateFeaturesResponse)
	all := admin.AnswerError(updated.ErrorCode, updated.ErrorMessage)
	each := map[string]error{}
	for _, at := range updated.Results {
		each[at.Feature] = admin.AnswerError(at.ErrorCode, at.ErrorMessage)
	}
	could, was := "Could not", "was"
	if req.ValidateOnly {
		could, was = "Can not", "can be"
	}
	failed := 0
	for _, name := range slices.Sorted(maps.Keys(levels)) {
		what, done := fmt.Sprintf("%s %s to %d", op, name, levels[name]), fmt.Sprintf("%sd to %d", op, levels[name])
		if op == "disable" {
			what, done = "disable "+name, "disabled"
		}
		if err := errors.Join(all, each[name]); err != nil {
			failed++
			fmt.Fprintf(f.Out, "%s %s. %v\n", could, what, err)
			continue
		}
		fmt.Fprintf(f.Out, "%s %s %s.\n", name, was, done)
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d feature updates failed", failed, len(levels))
	}
	return nil
}
