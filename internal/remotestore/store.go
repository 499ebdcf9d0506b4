// Package remotestore turns the settings of an object store into its options.
//
// Called by tiered storage with a broker's settings, and by tools with a URL.
//
// Never contacts the store: a wrong address or login fails the first request.
package remotestore

import (
	"io"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
)

// Open returns a tool's store at a URL, whose keys are relative to the URL's path. properties are those
// of config.ParseStore. Both they and onDelay may be nil.
func Open(e env.Env, url string, properties map[string]string, onDelay func(env.ObjectVerb, error)) (env.ObjectStore, error) {
	r, err := config.ParseStore(url, properties)
	if err != nil {
		return nil, err
	}
	if onDelay == nil {
		onDelay = func(env.ObjectVerb, error) {}
	}
	o := Options(e, r, onDelay)
	o.KeepsCPU = true
	store, err := e.OpenObjectStore(o)
	if err != nil {
		return nil, err
	}
	return prefixed{store, r.KeyPrefix}, nil
}

// Options returns the options for the store that r names, apart from its key prefix.
func Options(e env.Env, r *config.RemoteStorage, onDelay func(env.ObjectVerb, error)) env.ObjectStoreOptions {
	o := env.ObjectStoreOptions{
		UploadBytesPerSecond: r.Long("upload.rate.limit.bytes.per.second"), Rand: e.Rand(), OnDelay: onDelay, Dir: r.Dir, Bucket: r.Bucket,
	}
	switch r.Service {
	case config.S3:
		addS3(&o, r, e.FS())
	case config.AzureBlob:
		addAzure(&o, r)
	case config.GCS:
		addGCS(&o, r, e.FS())
	}
	return o
}

func addAzure(o *env.ObjectStoreOptions, r *config.RemoteStorage) {
	o.Endpoint, o.PartBytes = r.String("storage.azure.endpoint.url"), r.Long("storage.azure.upload.block.size")
	o.Azure = &env.AzureLogin{
		Account: r.String("storage.azure.account.name"), Key: r.String("storage.azure.account.key"),
		SASToken: r.String("storage.azure.sas.token"), ConnectionString: r.String("storage.azure.connection.string"),
	}
}

func addGCS(o *env.ObjectStoreOptions, r *config.RemoteStorage, fsys env.FS) {
	o.Endpoint, o.PartBytes = r.String("storage.gcs.endpoint.url"), r.Long("storage.gcs.resumable.upload.chunk.size")
	o.GCS = &env.GCSLogin{}
	switch text, path := r.String("storage.gcs.credentials.json"), r.String("storage.gcs.credentials.path"); {
	case text != "":
		o.GCS.Credentials = func() ([]byte, error) { return []byte(text), nil }
	case path != "":
		o.GCS.Credentials = func() ([]byte, error) { return env.ReadFile(fsys, path) }
	default:
		o.GCS.IsAnonymous = r.String("storage.gcs.credentials.default") == "false"
	}
}

func addS3(o *env.ObjectStoreOptions, r *config.RemoteStorage, fsys env.FS) {
	o.Region, o.Endpoint = r.String("storage.s3.region"), r.String("storage.s3.endpoint.url")
	o.StorageClass, o.PartBytes = r.String("storage.s3.storage.class"), r.Long("storage.s3.multipart.upload.part.size")
	o.Timeout, o.AttemptTimeout = duration.Millis(r.Long("storage.s3.api.call.timeout")), duration.Millis(r.Long("storage.s3.api.call.attempt.timeout"))
	o.SignPayload, o.SkipTLSVerify = r.Bool("storage.aws.checksum.check.enabled"), !r.Bool("storage.aws.certificate.check.enabled")
	if key := "storage.s3.path.style.access.enabled"; r.String(key) != "" {
		o.PathStyle = new(r.Bool(key))
	}
	if path := r.String("storage.aws.credentials.file"); path != "" {
		o.Credentials = (&credentialsFile{fsys: fsys, path: path, report: o.OnDelay}).get
	} else if c := credentialsOf(func(key string) string { return r.String("storage." + key) }); c.AccessKeyID != "" {
		o.Credentials = func() (env.ObjectCredentials, error) { return c, nil }
	}
}

// prefixed is the part of a store below a key prefix.
type prefixed struct {
	store  env.ObjectStore
	prefix string
}

func (p prefixed) Put(key string, body *io.SectionReader, done func(error)) {
	p.store.Put(p.prefix+key, body, done)
}

func (p prefixed) PutIfAbsent(key string, body *io.SectionReader, done func(error)) {
	p.store.PutIfAbsent(p.prefix+key, body, done)
}

func (p prefixed) ReadAt(key string, b []byte, offset int64, done func(error)) {
	p.store.ReadAt(p.prefix+key, b, offset, done)
}

func (p prefixed) Get(key string, maxBytes int64, done func([]byte, error)) {
	p.store.Get(p.prefix+key, maxBytes, done)
}

func (p prefixed) Delete(key string, done func(error)) { p.store.Delete(p.prefix+key, done) }

func (p prefixed) List(prefix string, done func([]string, error)) {
	p.store.List(p.prefix+prefix, func(keys []string, err error) {
		for i := range keys {
			keys[i] = strings.TrimPrefix(keys[i], p.prefix)
		}
		done(keys, err)
	})
}

func (p prefixed) ListAfter(prefix, after string, limit int, done func([]env.ObjectInfo, error)) {
	if after != "" {
		after = p.prefix + after
	}
	p.store.ListAfter(p.prefix+prefix, after, limit, func(objects []env.ObjectInfo, err error) {
		for i := range objects {
			objects[i].Key = strings.TrimPrefix(objects[i].Key, p.prefix)
		}
		done(objects, err)
	})
}

func (p prefixed) AbortUploads(prefix string, done func(error)) {
	p.store.AbortUploads(p.prefix+prefix, done)
}

func (p prefixed) Close() error { return p.store.Close() }
