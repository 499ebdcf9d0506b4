package format

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/metadata"
)

// unstable says whether levels that are not for production may be used.
func (o *Options) unstable() bool { return o.Config.Bool("unstable.feature.versions.enable") }

// release is the metadata.version that the cluster begins with.
func (o *Options) release() (metadata.Version, error) {
	level, given := o.Features[metadata.FeatureMetadata]
	v := metadata.Version(level)
	switch {
	case given && o.Release != 0:
		return 0, fmt.Errorf("--release-version and --feature %s both set the same level; give only one", metadata.FeatureMetadata)
	case given && !v.Known():
		return 0, fmt.Errorf("%s %d is unknown; use %d to %d",
			metadata.FeatureMetadata, level, metadata.MinVersion, metadata.TestingVersion)
	case given:
	case o.Release != 0:
		v = o.Release
	case o.unstable():
		v = metadata.TestingVersion
	default:
		v = metadata.LatestVersion
	}
	if !v.Production() && !o.unstable() {
		return 0, fmt.Errorf("%s %s is for testing only; use %s or older, or set unstable.feature.versions.enable",
			metadata.FeatureMetadata, v, metadata.LatestVersion)
	}
	return v, nil
}

// levels are those of all features: what was asked for, else the default of the release.
func (o *Options) levels() (metadata.Version, map[string]int16, error) {
	v, err := o.release()
	if err != nil {
		return 0, nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(o.Features)) {
		if metadata.LookupFeature(name) == nil {
			return 0, nil, fmt.Errorf("feature %s is unknown; use one of %s", name, strings.Join(otherFeatures(), ", "))
		}
	}
	levels := map[string]int16{metadata.FeatureMetadata: int16(v)}
	for _, name := range otherFeatures() {
		level, given := o.Features[name]
		if name == metadata.FeatureKRaft {
			if level, err = o.kraftLevel(level, given); err != nil {
				return 0, nil, err
			}
		} else if !given {
			level = metadata.LookupFeature(name).Default(v)
		}
		levels[name] = level
	}
	return v, levels, checkLevels(levels, v)
}

// kraftLevel is 1 where the voters are in the log, 0 where they are in the settings.
func (o *Options) kraftLevel(level int16, given bool) (int16, error) {
	dynamic := len(o.Config.QuorumVoters) == 0
	switch {
	case given && level == 0 && dynamic:
		return 0, errors.New("kraft.version=0 needs a static quorum; set controller.quorum.voters, or drop that --feature")
	case given && level != 0 && !dynamic:
		return 0, fmt.Errorf("kraft.version=%d needs a dynamic quorum; replace controller.quorum.voters with "+
			"controller.quorum.bootstrap.servers, or drop that --feature", level)
	case given:
		return level, nil
	case dynamic:
		return 1, nil
	}
	return 0, nil
}

func checkLevels(levels map[string]int16, v metadata.Version) error {
	for _, name := range otherFeatures() {
		f, level := metadata.LookupFeature(name), levels[name]
		if level < f.Min || level > f.Max {
			return fmt.Errorf("feature %s has no level %d; use %d to %d", name, level, f.Min, f.Max)
		}
		if needs, ok := f.Needs(level); ok && v < needs {
			return fmt.Errorf("%s=%d needs %s %s or newer; raise --release-version", name, level, metadata.FeatureMetadata, needs)
		}
	}
	return nil
}

// otherFeatures are the names of all features but metadata.version, sorted.
func otherFeatures() []string {
	var names []string
	for _, f := range metadata.Features {
		if f.Name != metadata.FeatureMetadata {
			names = append(names, f.Name)
		}
	}
	slices.Sort(names)
	return names
}

// bootstrapRecords are the records of the bootstrap snapshot: metadata.version, the features that are on, credentials. kraft.version
// is in its head.
func bootstrapRecords(rnd env.Rand, levels map[string]int16, v metadata.Version, scram []string) ([]metadata.Versioned, error) {
	var out []metadata.Versioned
	for _, name := range append([]string{metadata.FeatureMetadata}, otherFeatures()...) {
		if level := levels[name]; level != 0 && name != metadata.FeatureKRaft {
			r := metadata.NewFeatureLevelRecord()
			r.Name, r.FeatureLevel = name, level
			out = append(out, metadata.Versioned{Record: r})
		}
	}
	if len(scram) > 0 && !v.Scram() {
		return nil, fmt.Errorf("--add-scram needs %s %s or newer; raise --release-version",
			metadata.FeatureMetadata, metadata.V3_5_IV2)
	}
	for _, text := range scram {
		r, err := parseScram(rnd, text)
		if err != nil {
			return nil, err
		}
		out = append(out, metadata.Versioned{Record: r})
	}
	return out, nil
}
