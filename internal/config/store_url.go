package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const storeURLForms = "file:///DIRECTORY or s3://BUCKET/PREFIX, without credentials or parameters"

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
		case d == nil || !strings.Contains(name[len("storage."):], "."):
			problems = append(problems, fmt.Errorf("%.40q is no setting of an object store", key))
		default:
			v, err := d.Parse(properties[key])
			if r.values[name] = v; err != nil {
				problems = append(problems, fmt.Errorf("%s: %w", key, err))
			} else if name == "storage.backend.class" || slices.Contains(bucketKeys, name) && v != r.Bucket {
				problems = append(problems, fmt.Errorf("%s may name another store than the URL; remove it", key))
			}
		}
	}
	_, err := r.checkLogin("")
	return &r, errors.Join(append(problems, err)...)
}

var bucketKeys = []string{"storage.s3.bucket.name"}

// checkLogin fails if the credentials are incomplete, and returns the key to blame.
func (r *RemoteStorage) checkLogin(prefix string) (key string, _ error) {
	if id, secret := "storage.aws.access.key.id", "storage.aws.secret.access.key"; (r.String(id) == "") != (r.String(secret) == "") {
		return prefix + id, fmt.Errorf("%s and %s must be set together", prefix+id, prefix+secret)
	}
	return "", nil
}
