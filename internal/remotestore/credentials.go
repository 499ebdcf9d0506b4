package remotestore

import (
	"cmp"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
)

// credentialsFile is storage.aws.credentials.file. It is read for each request, so that it can be
// rotated. While it is missing or half written, the last credentials stay in use.
type credentialsFile struct {
	fsys   env.FS
	path   string
	report func(env.ObjectVerb, error)
	last   atomic.Pointer[env.ObjectCredentials]
}

func (f *credentialsFile) get() (env.ObjectCredentials, error) {
	c, err := f.read()
	if err == nil {
		f.last.Store(&c)
	} else if last := f.last.Load(); last != nil {
		f.report(env.ObjectSign, fmt.Errorf("%w: the current ones stay in use: %w", env.ErrNoCredentials, err))
		return *last, nil
	}
	return c, err
}

// read parses the file as properties. A key with the prefix rsm.config.storage. wins over one without.
func (f *credentialsFile) read() (env.ObjectCredentials, error) {
	text, err := env.ReadFile(f.fsys, f.path)
	entries, _ := config.ParseProperties(f.path, text) // a syntax error could quote the secret
	values := map[string]string{}
	for _, e := range entries {
		values[e.Key] = strings.TrimSpace(e.Value)
	}
	c := credentialsOf(func(key string) string { return cmp.Or(values["rsm.config.storage."+key], values[key]) })
	if err == nil && (c.AccessKeyID == "" || c.SecretAccessKey == "") {
		err = fmt.Errorf("%s lacks aws.access.key.id or aws.secret.access.key", f.path)
	}
	return c, err
}

func credentialsOf(value func(key string) string) env.ObjectCredentials {
	return env.ObjectCredentials{
		AccessKeyID: value("aws.access.key.id"), SecretAccessKey: value("aws.secret.access.key"), SessionToken: value("aws.session.token"),
	}
}
