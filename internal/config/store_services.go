package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// StoreService is a kind of object store, by the scheme of its URLs. It is empty for a directory.
type StoreService string

// The services.
const (
	S3        StoreService = "s3"
	AzureBlob StoreService = "azblob"
	GCS       StoreService = "gs"
)

var (
	backendServices = map[string]StoreService{aivenS3Class: S3, aivenAzureClass: AzureBlob, aivenGCSClass: GCS}
	bucketKeys      = map[StoreService]string{S3: "storage.s3.bucket.name", AzureBlob: "storage.azure.container.name", GCS: "storage.gcs.bucket.name"}
	// settingServices has the word after "storage." in the settings of each service.
	settingServices = map[string]StoreService{"s3": S3, "aws": S3, "azure": AzureBlob, "gcs": GCS}
)

// ignores reports whether a setting belongs to another service. A directory counts as S3, whose settings it
// has always tolerated.
func (s StoreService) ignores(name string) bool {
	word, _, _ := strings.Cut(strings.TrimPrefix(name, "storage."), ".")
	owner := settingServices[word]
	return owner != "" && owner != cmp.Or(s, S3)
}

// storeService returns the service that the URL or else the plugin's backend names, or S3.
func (n *Node) storeService() StoreService {
	u, _ := parseStoreURL(n.values[remoteURLKey])
	return cmp.Or(u.Service, backendServices[Trim(n.originals[n.values[storePrefixKey]+"storage.backend.class"].Value)], S3)
}

// checkLogin fails if the settings of the service are incomplete or contradict each other, and returns the key
// to blame.
func (r *RemoteStorage) checkLogin(prefix string) (key string, _ error) {
	const (
		id, secret                   = "storage.aws.access.key.id", "storage.aws.secret.access.key"
		account, accountKey          = "storage.azure.account.name", "storage.azure.account.key"
		connection, azureEndpoint    = "storage.azure.connection.string", "storage.azure.endpoint.url"
		chunkSize, defaultCredential = "storage.gcs.resumable.upload.chunk.size", "storage.gcs.credentials.default"
		chunkUnit                    = 256 << 10
	)
	isSet := func(name string) bool { return r.String(name) != "" && (name != defaultCredential || r.Bool(name)) }
	for _, alternatives := range [][]string{
		{connection, accountKey, "storage.azure.sas.token"},
		{connection, account},
		{connection, azureEndpoint},
		{"storage.gcs.credentials.json", "storage.gcs.credentials.path", defaultCredential},
	} {
		if set := slices.DeleteFunc(alternatives, func(name string) bool { return !isSet(name) }); len(set) > 1 {
			return prefix + set[1], fmt.Errorf("%s and %s exclude each other; remove one", prefix+set[0], prefix+set[1])
		}
	}
	switch {
	case isSet(id) != isSet(secret):
		return prefix + id, fmt.Errorf("%s and %s must be set together", prefix+id, prefix+secret)
	case r.Service == AzureBlob && !isSet(connection) && !isSet(account) && (isSet(accountKey) || !isSet(azureEndpoint)):
		return prefix + account, fmt.Errorf("the Azure storage account is not named; set %s or %s", prefix+account, prefix+connection)
	case r.Long(chunkSize)%chunkUnit != 0:
		return prefix + chunkSize, fmt.Errorf("%s must be a multiple of %d", prefix+chunkSize, chunkUnit)
	}
	return "", nil
}
