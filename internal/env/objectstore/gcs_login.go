package objectstore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/google"

	"github.com/ottla-io/ottla/internal/env"
)

const gcsScope = "https://www.googleapis.com/auth/devstorage.read_write"

// googleTokens are the access tokens of credentials that may be replaced at any time.
type googleTokens struct {
	ctx    context.Context
	read   func() ([]byte, error) // nil for the default credentials
	report func(env.ObjectVerb, error)

	mu     sync.Mutex
	text   []byte // what source was made from
	source oauth2.TokenSource
}

func newGoogleTokens(ctx context.Context, client *http.Client, o env.ObjectStoreOptions) *googleTokens {
	return &googleTokens{ctx: context.WithValue(ctx, oauth2.HTTPClient, client), read: o.GCS.Credentials, report: o.OnDelay}
}

// get returns a valid token. While the credentials are missing or half written, the last ones stay in use.
func (g *googleTokens) get() (*oauth2.Token, error) {
	g.mu.Lock()
	err := g.load()
	source := g.source
	g.mu.Unlock()
	if source == nil {
		return nil, err
	}
	if err != nil {
		g.report(env.ObjectSign, fmt.Errorf("%w: the current ones stay in use: %w", env.ErrNoCredentials, err))
	}
	return source.Token()
}

func (g *googleTokens) load() (err error) {
	if g.read == nil {
		if g.source == nil {
			g.source, err = google.DefaultTokenSource(g.ctx, gcsScope)
		}
		return err
	}
	text, err := g.read()
	if err != nil || g.source != nil && bytes.Equal(text, g.text) {
		return err
	}
	var file struct {
		Type        google.CredentialsType
		AccessToken string `json:"access_token"`
	}
	switch err := json.Unmarshal(text, &file); { // its error could quote the secret
	case err != nil, file.Type == "" && file.AccessToken == "":
		return errors.New("the Google credentials must be JSON with the field type or access_token")
	case file.Type == "":
		g.source = oauth2.StaticTokenSource(&oauth2.Token{AccessToken: file.AccessToken})
	default:
		c, err := google.CredentialsFromJSONWithType(g.ctx, text, file.Type, gcsScope)
		if err != nil {
			return err
		}
		g.source = c.TokenSource
	}
	g.text = text
	return nil
}
