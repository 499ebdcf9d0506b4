package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const storeURLForms = "file:///DIRECTORY, s3://BUCKET/PREFIX, azblob://CONTAINER/PREFIX or gs://BUCKET/PREFIX, without credentials or parameters"

// ParseStore returns the object store at a URL, for a tool. The properties are a broker's settings
// under rsm.config.storage., with or without that prefix. No error quotes a secret.
func ParseStore(url string, properties map[string]string) (*RemoteStorage, error) {
	r, ok := parseStoreURL(url)
	if !ok {
		return nil, errors.New("the store's URL must be " + storeURLForms)
	}
	r.values = map[string]string{}
	var problems []error
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		name := "storage." + strings.TrimPrefix(strings.TrimPrefix(key, "rsm.config."), "storage.")
		d := storeSetting(name)
		switch {
		case strings.HasPrefix(key, "config.providers"):
		case d == nil && MayBeSecret(key, properties[key]):
			problems = append(problems, errors.New("a line is no setting of an object store, and is not shown because it may hold a secret; "+
				"write each value on the line of its key"))
		case d == nil || !strings.Contains(name[len("storage."):], "."):
			problems = append(problems, fmt.Errorf("%.40q is no setting of an object store", key))
		case r.Service.ignores(name):
			problems = append(problems, fmt.Errorf("%s belongs to another kind of store than the URL names", key))
		default:
			v, err := d.Parse(properties[key])
			if r.values[name] = v; err != nil {
				problems = append(problems, fmt.Errorf("%s: %w", key, err))
			} else if name == "storage.backend.class" || slices.Contains(slices.Collect(maps.Values(bucketKeys)), name) && v != r.Bucket {
				problems = append(problems, fmt.Errorf("%s may name another store than the URL; remove it", key))
			}
		}
	}
	_, err := r.checkLogin("")
	return &r, errors.Join(append(problems, err)...)
}
