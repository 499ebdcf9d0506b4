package oauth

import (
	"encoding/json"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// minRefresh keeps tokens with invented key ids from flooding the identity provider.
const minRefresh = time.Second

// algorithms are the accepted signatures. All are asymmetric, because the keys are public.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// keySet caches a JSON Web Key Set. It reloads when the cache is old, or a token names a new key.
type keySet struct {
	endpoint *endpoint
	maxAge   time.Duration
	log      *slog.Logger
	current  atomic.Pointer[loadedKeys]
	failing  atomic.Bool // the last reload failed

	mu    sync.Mutex // held during a reload
	tried time.Time
}

type loadedKeys struct {
	keys []jose.JSONWebKey
	at   time.Time
}

func (s *keySet) load() error {
	data, err := s.endpoint.get()
	if err != nil {
		return err
	}
	var document struct{ Keys []json.RawMessage }
	if json.Unmarshal(data, &document) != nil || document.Keys == nil {
		return errors.New("it is not a JSON Web Key Set")
	}
	loaded := &loadedKeys{at: time.Now()}
	for _, raw := range document.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(raw) == nil && key.Use != "enc" { // RFC 7517: skip keys of unknown types
			loaded.keys = append(loaded.keys, key.Public())
		}
	}
	s.current.Store(loaded)
	return nil
}

// reload refreshes the cache. While the provider is down, logins use the old keys without waiting.
func (s *keySet) reload() {
	if !s.failing.Load() {
		s.mu.Lock()
		s.reloadAndUnlock()
	} else if s.mu.TryLock() {
		go s.reloadAndUnlock()
	}
}

func (s *keySet) reloadAndUnlock() {
	defer s.mu.Unlock()
	if time.Since(s.tried) < minRefresh {
		return
	}
	err := s.load()
	if s.tried = time.Now(); !s.failing.Swap(err != nil) && err != nil {
		s.log.Warn("The JSON Web Key Set could not be refreshed; the previous keys stay", "err", err)
	}
}

// candidates lists the keys that may have made a signature.
func (l *loadedKeys) candidates(h jose.Header) (keys []jose.JSONWebKey) {
	for _, k := range l.keys {
		if (h.KeyID == "" || h.KeyID == k.KeyID) && (k.Algorithm == "" || k.Algorithm == h.Algorithm) {
			keys = append(keys, k)
		}
	}
	return keys
}

// verify returns the payload of a token with a valid signature.
func (s *keySet) verify(token string) ([]byte, error) {
	signed, err := jose.ParseSignedCompact(token, algorithms)
	if err != nil {
		return nil, errors.New("the token is malformed, or has no public-key signature")
	}
	header := signed.Signatures[0].Header
	if l := s.current.Load(); time.Since(l.at) > s.maxAge || len(l.candidates(header)) == 0 {
		s.reload()
	}
	for _, key := range s.current.Load().candidates(header) {
		if payload, err := signed.Verify(key); err == nil {
			return payload, nil
		}
	}
	return nil, errors.New("no key of the JSON Web Key Set verifies the token's signature")
}
