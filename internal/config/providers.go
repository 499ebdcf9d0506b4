package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/magiconair/properties"
)

// The config providers that come with Kafka (KIP-421, KIP-632, KIP-887, KIP-993).
const (
	providersKey      = "config.providers"
	fileProvider      = "org.apache.kafka.common.config.provider.FileConfigProvider"
	directoryProvider = "org.apache.kafka.common.config.provider.DirectoryConfigProvider"
	envProvider       = "org.apache.kafka.common.config.provider.EnvVarConfigProvider"
)

// maxReferencedFile bounds a file that a setting names, in bytes.
const maxReferencedFile = 16 << 20

// dynamicProvidersKey is false on a node that takes providers only from its file.
const dynamicProvidersKey = "ottla.dynamic.config.providers.enable"

// placeholder matches ${provider:key} and ${provider:path:key}.
var placeholder = regexp.MustCompile(`\$\{([^}:]*):(?:([^}:]*):)?([^}]*)\}`)

// provider looks up the value of a placeholder; ok is false if it has none.
type provider func(path, key string) (value string, ok bool, err error)

// providers are the providers that a set of settings declares, by alias.
type providers map[string]provider

// ExternalProvider resolves ${ALIAS:path:key} for a provider class that does not come with Kafka.
// The params are the settings below config.providers.ALIAS.param.
type ExternalProvider func(params map[string]string, path, key string) (string, error)

// externalProviders maps class names to ExternalProvider values.
var externalProviders sync.Map

// RegisterProvider makes a provider class available to every configuration of the process.
func RegisterProvider(class string, p ExternalProvider) { externalProviders.Store(class, p) }

// bind passes the settings that start with prefix to p as its params.
func (p ExternalProvider) bind(settings map[string]string, prefix string) provider {
	params := map[string]string{}
	for key, value := range settings {
		if name, ok := strings.CutPrefix(key, prefix); ok {
			params[name] = value
		}
	}
	return func(path, key string) (string, bool, error) {
		value, err := p(params, path, key)
		return value, err == nil, err
	}
}

// declaredProviders reads config.providers and the settings below it.
func declaredProviders(settings map[string]string) (providers, error) {
	out := providers{}
	for _, alias := range splitList(settings[providersKey]) {
		prefix := providersKey + "." + alias
		class := Trim(settings[prefix+".class"])
		if class == "" {
			continue
		}
		const property = "org.apache.kafka.automatic.config.providers"
		if allowed, ok := SystemProperty(property); ok && !slices.Contains(splitList(allowed), class) {
			return nil, fmt.Errorf("%s.class is %s, which -D%s in KAFKA_OPTS does not allow", prefix, class, property)
		}
		if external, ok := externalProviders.Load(class); ok {
			out[alias] = external.(ExternalProvider).bind(settings, prefix+".param.")
			continue
		}
		paths := allowedPaths(splitList(settings[prefix+".param.allowed.paths"]))
		switch class {
		case fileProvider:
			out[alias] = paths.property
		case directoryProvider:
			out[alias] = paths.file
		case envProvider:
			pattern, ok := settings[prefix+".param.allowlist.pattern"]
			if !ok {
				pattern = ".*"
			}
			allowed, err := regexp.Compile("^(?:" + pattern + ")$")
			if err != nil {
				return nil, fmt.Errorf("%s.param.allowlist.pattern: %w", prefix, err)
			}
			out[alias] = environment(allowed)
		default: // deployment tools declare providers that no setting may use
			out[alias] = func(string, string) (string, bool, error) {
				return "", false, fmt.Errorf("%s.class is %s: Ottla cannot load Java classes, and has only Kafka's "+
					"FileConfigProvider, DirectoryConfigProvider and EnvVarConfigProvider, and Strimzi's two for Kubernetes", prefix, class)
			}
		}
	}
	return out, nil
}

// expand replaces the placeholders in a setting's value. As in Kafka, one without a value
// stays as it is. With strict that is an error, so that a placeholder is never a password.
func (p providers) expand(value string, strict bool) (string, error) {
	var failure error
	out := placeholder.ReplaceAllStringFunc(value, func(text string) string {
		m := placeholder.FindStringSubmatch(text)
		problem := errNoProvider
		if lookup := p[m[1]]; lookup != nil {
			v, ok, err := lookup(m[2], m[3])
			if failure = errors.Join(failure, err); ok {
				return v
			}
			problem = fmt.Errorf("config provider %s has no value for a placeholder, or may not read it", m[1])
		}
		if failure == nil && strict {
			failure = problem
		}
		return text
	})
	return out, failure
}

// errNoProvider does not quote the placeholder, which may be part of a password.
var errNoProvider = errors.New("it has a placeholder ${NAME:...}, but config.providers declares no provider of that name")

// Resolve returns the entries with their placeholders replaced by the config providers that the
// entries declare. Of duplicate keys it resolves only the last.
func Resolve(entries []Entry) ([]Entry, []error) {
	return resolve(entries, func(string) bool { return false })
}

// resolve is Resolve that refuses a placeholder without a value in the strict keys.
func resolve(entries []Entry, strict func(key string) bool) ([]Entry, []error) {
	settings, last := map[string]string{}, map[string]int{}
	for i, e := range entries {
		settings[e.Key], last[e.Key] = e.Value, i
	}
	p, err := declaredProviders(settings)
	if err != nil {
		return entries, []error{&problem{providersKey, entries[last[providersKey]], err}}
	}
	var problems []error
	out := slices.Clone(entries)
	for i, e := range entries {
		if last[e.Key] != i {
			continue
		}
		if out[i].Value, err = p.expand(e.Value, strict(e.Key)); err != nil {
			problems = append(problems, &problem{e.Key, e, fmt.Errorf("resolve %s: %w", e.Key, err)})
		}
	}
	return out, problems
}

// allowedPaths restricts a provider to some files and directories; empty allows all.
type allowedPaths []string

func (a allowedPaths) allows(path string) bool {
	return path != "" && (len(a) == 0 || slices.ContainsFunc(a, func(root string) bool {
		rel, err := filepath.Rel(root, path)
		return err == nil && filepath.IsLocal(rel)
	}))
}

// property is FileConfigProvider: a key of a properties file in UTF-8.
func (a allowedPaths) property(path, key string) (value string, ok bool, err error) {
	if !a.allows(path) {
		return "", false, nil
	}
	text, err := ReadReferencedFile(path)
	if err != nil {
		return "", false, err
	}
	entries, problems := parseProperties(path, text, properties.UTF8)
	for _, e := range entries {
		if e.Key == key {
			value, ok = e.Value, true
		}
	}
	return value, ok, errors.Join(problems...)
}

// file is DirectoryConfigProvider: the whole content of a file in a directory.
func (a allowedPaths) file(dir, name string) (string, bool, error) {
	if !a.allows(dir) || name != filepath.Base(name) {
		return "", false, nil
	}
	text, err := ReadReferencedFile(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return "", false, nil
	}
	return string(text), err == nil, err
}

// environment is EnvVarConfigProvider.
func environment(allowed *regexp.Regexp) provider {
	return func(path, name string) (string, bool, error) {
		if path != "" {
			return "", false, fmt.Errorf("EnvVarConfigProvider takes no path, but got %q", path)
		}
		value, ok := os.LookupEnv(name)
		return value, ok && allowed.MatchString(name), nil
	}
}

// ReadReferencedFile reads a file that a setting names. It refuses devices, pipes and files over
// 16 MiB, because a client can supply the name.
//
//nolint:forbidigo // these files are configuration, which no simulated disk holds
func ReadReferencedFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular() || info.Size() > maxReferencedFile:
		return nil, fmt.Errorf("%s is not a regular file of at most 16 MiB", path)
	}
	return os.ReadFile(path)
}
