package config

import (
	"cmp"
	"errors"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// The keys and the plugin classes that select a remote store.
const (
	remoteEnableKey   = "remote.log.storage.system.enable"
	remoteURLKey      = "ottla.remote.storage.url"
	storeClassKey     = "remote.log.storage.manager.class.name"
	storePrefixKey    = "remote.log.storage.manager.impl.prefix"
	metadataClassKey  = "remote.log.metadata.manager.class.name"
	metadataPrefixKey = "remote.log.metadata.manager.impl.prefix"

	localStoreClass = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage"
	aivenPackage    = "io.aiven.kafka.tieredstorage."
	aivenStoreClass = aivenPackage + "RemoteStorageManager"
	aivenS3Class    = aivenPackage + "storage.s3.S3Storage"
	aivenAzureClass = aivenPackage + "storage.azure.AzureBlobStorage"
	aivenGCSClass   = aivenPackage + "storage.gcs.GcsStorage"
	aivenFilesClass = aivenPackage + "storage.filesystem.FileSystemStorage"

	scopeRemoteMetadata Scope = "remote-log-metadata"
)

// storeSettings are the keys of the two plugins that work under the prefix rsm.config.
var storeSettings = []Def{
	{Name: "dir", Type: TypeString},
	{Name: "key.prefix", Type: TypeString},
	{Name: "chunk.size", Type: TypeInt, Default: "4194304", Valid: "[1,...]"},
	{Name: "compression.enabled", Type: TypeBoolean, Default: "false"},
	{Name: "encryption.enabled", Type: TypeBoolean, Default: "false"},
	{Name: "segment.format", Type: TypeString, Default: "kafka"},
	{Name: "upload.rate.limit.bytes.per.second", Type: TypeLong, Default: "9223372036854775807", Valid: "[1,...]"},
	{Name: "fetch.chunk.cache.size", Type: TypeLong, Default: "134217728", Valid: "[-1,...]"},
	{Name: "fetch.chunk.cache.prefetch.max.size", Type: TypeLong, Default: "16777216", Valid: "[0,...]"},
	{Name: "fetch.chunk.cache.retention.ms", Type: TypeLong, Default: "60000", Valid: "[-1,...]"},
	{Name: "fetch.indexes.cache.size", Type: TypeLong, Default: "33554432", Valid: "[-1,...]"},
	{Name: "storage.backend.class", Type: TypeString},
	{Name: "storage.root", Type: TypeString},
	{Name: "storage.s3.bucket.name", Type: TypeString},
	{Name: "storage.s3.region", Type: TypeString},
	{Name: "storage.s3.endpoint.url", Type: TypeString},
	{Name: "storage.s3.path.style.access.enabled", Type: TypeBoolean},
	{Name: "storage.s3.storage.class", Type: TypeString},
	{Name: "storage.s3.api.call.timeout", Type: TypeLong, Valid: "[1,...]"},
	{Name: "storage.s3.api.call.attempt.timeout", Type: TypeLong, Valid: "[1,...]"},
	{Name: "storage.s3.multipart.upload.part.size", Type: TypeInt, Default: "26214400", Valid: "[5242880,...]"},
	{Name: "storage.s3.legacy.md5.plugin.enabled", Type: TypeBoolean, Default: "true"},
	{Name: "storage.aws.access.key.id", Type: TypePassword},
	{Name: "storage.aws.secret.access.key", Type: TypePassword},
	{Name: "storage.aws.session.token", Type: TypePassword},
	{Name: "storage.aws.credentials.file", Type: TypeString},
	{Name: "storage.aws.checksum.check.enabled", Type: TypeBoolean, Default: "false"},
	{Name: "storage.aws.certificate.check.enabled", Type: TypeBoolean, Default: "true"},
	{Name: "storage.azure.container.name", Type: TypeString},
	{Name: "storage.azure.account.name", Type: TypeString},
	{Name: "storage.azure.account.key", Type: TypePassword},
	{Name: "storage.azure.sas.token", Type: TypePassword},
	{Name: "storage.azure.connection.string", Type: TypePassword},
	{Name: "storage.azure.endpoint.url", Type: TypeString},
	{Name: "storage.azure.upload.block.size", Type: TypeInt, Default: "26214400", Valid: "[102400,...]"},
	{Name: "storage.gcs.bucket.name", Type: TypeString},
	{Name: "storage.gcs.endpoint.url", Type: TypeString},
	{Name: "storage.gcs.resumable.upload.chunk.size", Type: TypeInt, Default: "26214400", Valid: "[262144,...]"},
	{Name: "storage.gcs.credentials.json", Type: TypePassword},
	{Name: "storage.gcs.credentials.path", Type: TypeString},
	{Name: "storage.gcs.credentials.default", Type: TypeBoolean},
}

func storeSetting(name string) *Def {
	if i := slices.IndexFunc(storeSettings, func(d Def) bool { return d.Name == name }); i >= 0 {
		return &storeSettings[i]
	}
	return nil
}

// pluginSetting reports whether a key has the prefix of a tiered storage plugin. The Def is nil for
// a key that Ottla does not know.
func (n *Node) pluginSetting(key string) (d *Def, prefixed bool) {
	store, isStore := strings.CutPrefix(key, n.values[storePrefixKey])
	metadata, isMetadata := strings.CutPrefix(key, n.values[metadataPrefixKey])
	if known(key) || !isStore && !isMetadata {
		return nil, false
	}
	return cmp.Or(storeSetting(store), Lookup(scopeRemoteMetadata, metadata)), true
}

// knownToPlugin reports whether a key is a plugin's setting with its default prefix.
func knownToPlugin(key string) bool {
	store, isStore := strings.CutPrefix(key, "rsm.config.")
	metadata, isMetadata := strings.CutPrefix(key, "rlmm.config.")
	return isStore && storeSetting(store) != nil || isMetadata && Lookup(scopeRemoteMetadata, metadata) != nil
}

// pluginStatus says what a node does with a plugin's setting.
func (n *Node) pluginStatus(key, value string, d *Def) (Status, string) {
	cache := n.originals[n.values[storePrefixKey]+"fetch.chunk.cache.class"].Value
	switch {
	case d == nil && strings.HasPrefix(key, n.values[metadataPrefixKey]):
		return Unsupported, reasons["interbroker"]
	case d == nil:
		return Unsupported, "the built-in remote store has no such setting"
	case n.storeService().ignores(d.Name):
		return Unsupported, "it belongs to another kind of store"
	case d.Name == "fetch.chunk.cache.size" && strings.Contains(cache, "Disk"):
		return Unsupported, "it sizes a disk cache, and Ottla caches remote chunks in memory"
	case d.Name == "storage.s3.legacy.md5.plugin.enabled" && strings.EqualFold(strings.TrimSpace(value), "false"):
		return Unsupported, "uploads always carry Content-MD5"
	case d.Type == TypePassword && strings.HasPrefix(d.Name, "storage.aws.") && n.originals[n.values[storePrefixKey]+"storage.aws.credentials.file"].Value != "":
		return Unsupported, "the credentials come from storage.aws.credentials.file"
	case strings.HasSuffix(d.Name, "cache.size") && strings.TrimSpace(value) == "-1":
		return Unsupported, "the caches are always bounded"
	}
	return cmp.Or(d.Status, Effective), d.Reason
}

// RemoteStorage holds the checked settings of a broker's remote store and metadata topic.
type RemoteStorage struct {
	// Either Dir is set, or Bucket and Service are.
	Dir, Bucket string
	Service     StoreService
	KeyPrefix   string
	AivenLayout bool

	values map[string]string
}

// String returns a plugin's setting, named without its prefix.
func (r *RemoteStorage) String(name string) string {
	if v, ok := r.values[name]; ok {
		return v
	}
	return cmp.Or(storeSetting(name), Lookup(scopeRemoteMetadata, name)).Default
}

// Bool is String for a boolean.
func (r *RemoteStorage) Bool(name string) bool { return r.String(name) == "true" }

// Long is String for a number; 0 if it is not set.
func (r *RemoteStorage) Long(name string) int64 {
	v, _ := strconv.ParseInt(r.String(name), 10, 64)
	return v
}

// RemoteStorage returns nil unless the node is a broker with tiered storage. It fails for a plugin
// or an object variant whose data Ottla could not read.
func (n *Node) RemoteStorage() (*RemoteStorage, error) {
	if !n.Bool(remoteEnableKey) || !n.HasRole(RoleBroker) {
		return nil, nil
	}
	r := &RemoteStorage{values: map[string]string{}}
	var problems []error
	for _, e := range n.Originals() {
		d, _ := n.pluginSetting(e.Key)
		if status, _ := n.pluginStatus(e.Key, e.Value, d); status != Effective {
			continue
		}
		v, err := d.Parse(e.Value)
		if r.values[d.Name] = v; err != nil {
			problems = append(problems, n.problem(e.Key, "%s: %v", e.Key, err))
		}
	}
	if err := cmp.Or(errors.Join(problems...), n.checkRemoteVariant(r), n.locateRemoteStore(r)); err != nil {
		return nil, err
	}
	if key, err := r.checkLogin(n.values[storePrefixKey]); err != nil {
		return nil, n.problem(key, "%w", err)
	}
	return r, nil
}

func (n *Node) checkRemoteVariant(r *RemoteStorage) error {
	var problems []error
	allow := func(key, value string, allowed ...string) {
		if value != "" && !slices.Contains(allowed, value) {
			problems = append(problems, n.problem(key, "%s is %s, but Ottla reads and writes only the data of %s", key, value, strings.Join(allowed, " or ")))
		}
	}
	prefix := n.values[storePrefixKey]
	allow(storeClassKey, n.values[storeClassKey], localStoreClass, aivenStoreClass)
	allow(metadataClassKey, n.values[metadataClassKey], Lookup(ScopeNode, metadataClassKey).Default)
	allow(prefix+"storage.backend.class", r.String("storage.backend.class"), aivenS3Class, aivenAzureClass, aivenGCSClass, aivenFilesClass)
	allow(prefix+"segment.format", strings.ToLower(r.String("segment.format")), "kafka")
	for _, name := range []string{"compression.enabled", "encryption.enabled"} {
		if r.Bool(name) {
			problems = append(problems, n.problem(prefix+name, "%s is true, but Ottla reads and writes only plain objects", prefix+name))
		}
	}
	return errors.Join(problems...)
}

// locateRemoteStore takes the place from the plugin's settings or from the URL. If both name one,
// they have to agree, or Kafka and Ottla brokers would not find each other's segments.
func (n *Node) locateRemoteStore(r *RemoteStorage) error {
	class, text := n.values[storeClassKey], n.values[remoteURLKey]
	r.AivenLayout, r.KeyPrefix = class == aivenStoreClass, r.String("key.prefix")
	switch {
	case r.String("storage.backend.class") == aivenFilesClass:
		r.Dir = r.String("storage.root")
	case class == localStoreClass:
		r.Dir = r.String("dir")
	default:
		r.Service = cmp.Or(backendServices[r.String("storage.backend.class")], n.storeService())
		r.Bucket = r.String(bucketKeys[r.Service])
	}
	if text == "" {
		if class == "" || r.Dir+r.Bucket == "" {
			return n.problem(remoteEnableKey, "%s is true, but no store is named: set %s", remoteEnableKey, remoteURLKey)
		}
		return nil
	}
	u, ok := parseStoreURL(text)
	if !ok { // the value may hold a secret
		return n.problem(remoteURLKey, "%s must be %s", remoteURLKey, storeURLForms)
	}
	u.KeyPrefix, u.values = cmp.Or(u.KeyPrefix, r.KeyPrefix), r.values
	namesService := r.Service != "" && u.Service != ""
	if class != "" && u.AivenLayout != r.AivenLayout || r.Dir != "" && filepath.Clean(r.Dir) != u.Dir ||
		namesService && r.Service != u.Service || r.Bucket != "" && r.Bucket != u.Bucket || r.Bucket+r.KeyPrefix != "" && r.KeyPrefix != u.KeyPrefix {
		return n.problem(remoteURLKey, "%s names another store than %s and its settings", remoteURLKey, storeClassKey)
	}
	*r = u
	return nil
}

func parseStoreURL(text string) (RemoteStorage, bool) {
	switch u, err := url.Parse(text); {
	case err != nil || u.User != nil || u.RawQuery != "" || u.Fragment != "" || u.Port() != "":
	case u.Scheme == "file" && u.Host == "" && u.Path != "":
		return RemoteStorage{Dir: filepath.Clean(u.Path)}, true
	case bucketKeys[StoreService(u.Scheme)] != "" && u.Host != "":
		return RemoteStorage{Service: StoreService(u.Scheme), Bucket: u.Host, KeyPrefix: strings.TrimPrefix(strings.Trim(u.Path, "/")+"/", "/"), AivenLayout: true}, true
	}
	return RemoteStorage{}, false
}
