package quorum

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/metadata"
)

// mappedFeatures is the order in which Kafka lists features.
var mappedFeatures = []string{
	metadata.FeatureKRaft, metadata.FeatureTransaction, metadata.FeatureGroup, metadata.FeatureELR, metadata.FeatureShare, metadata.FeatureStreams,
}

func newVersionMapping(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use: "version-mapping [flags]", Short: "Show the feature levels of a release", Args: command.ArgparseNoArgs,
		RunE: func(cmd *cobra.Command, args []string) error { return versionMapping(s, cmd) },
	}
	cmd.Flags().StringP("release-version", "r", metadata.LatestVersion.String(), "the `release`, or metadata.version, such as 3.9 or 4.0-IV3")
	return command.Declare(cmd, command.Prints)
}

func versionMapping(s *command.Streams, cmd *cobra.Command) error {
	release := command.Text(cmd, "release-version")
	v, err := parseRelease(release, metadata.TestingVersion)
	if err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "%s=%d (%s)\n", metadata.FeatureMetadata, v, release)
	for _, name := range mappedFeatures {
		fmt.Fprintf(s.Out, "%s=%d\n", name, metadata.LookupFeature(name).Default(v))
	}
	return nil
}

// parseRelease reads a release, or a metadata.version up to last.
func parseRelease(text string, last metadata.Version) (metadata.Version, error) {
	v, err := metadata.ParseVersion(text)
	if err == nil && v <= last {
		return v, nil
	}
	var names []string
	for v := metadata.MinVersion; v <= last; v++ {
		names = append(names, v.String())
	}
	return 0, fmt.Errorf("release %q is unknown; use one of %s", text, strings.Join(names, ", "))
}

func newFeatureDependencies(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "feature-dependencies --feature FEATURE=LEVEL [flags]",
		Short: "Show which other features a feature level requires", Args: command.ArgparseNoArgs,
		RunE: func(cmd *cobra.Command, args []string) error { return featureDependencies(s, cmd) },
	}
	cmd.Flags().StringArrayP("feature", "f", nil, "the level of a feature, `feature=level`; may be repeated")
	return command.Declare(cmd, command.Prints)
}

func featureDependencies(s *command.Streams, cmd *cobra.Command) error {
	if err := command.ArgparseRequired(cmd, "feature"); err != nil {
		return err
	}
	for _, text := range command.Texts(cmd, "feature") {
		name, number, ok := strings.Cut(text, "=")
		if !ok {
			return fmt.Errorf("--feature %s has no level; write feature=level", text)
		}
		level, err := strconv.ParseInt(number, 10, 16)
		if err != nil {
			return fmt.Errorf("level %q of feature %s is not a 16-bit number", number, name)
		}
		if err := dependencies(s, name, int16(level)); err != nil {
			return err
		}
	}
	return nil
}

func dependencies(s *command.Streams, name string, level int16) error {
	f := metadata.LookupFeature(name)
	switch v := metadata.Version(level); {
	case f == nil:
		return fmt.Errorf("feature %s is unknown; version-mapping lists the features", name)
	case name == metadata.FeatureMetadata && !v.Known():
		return fmt.Errorf("feature %s has no level %d", name, level)
	case name == metadata.FeatureMetadata:
		fmt.Fprintf(s.Out, "%s=%d (%s) has no dependencies.\n", name, level, v)
		return nil
	case level < f.Min || level > f.Max:
		return fmt.Errorf("feature %s has no level %d", name, level)
	}
	needs, ok := f.Needs(level)
	if !ok {
		fmt.Fprintf(s.Out, "%s=%d has no dependencies.\n", name, level)
		return nil
	}
	fmt.Fprintf(s.Out, "%s=%d requires:\n    %s=%d (%s)\n", name, level, metadata.FeatureMetadata, needs, needs)
	return nil
}
