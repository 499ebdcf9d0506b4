package certs

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
)

// fuzzStores opens a file as a key store and as a trust store. One that opens must not be empty.
func fuzzStores(f *testing.F, storeType string) {
	path := filepath.Join(f.TempDir(), "store")
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		for _, prefix := range []string{"ssl.keystore.", "ssl.truststore."} {
			// Without a store password, the integrity check does not turn mutations away.
			settings := map[string]string{prefix + "location": path, prefix + "type": storeType, "ssl.key.password": "secret"}
			s, err := Open(config.ClientView(settings), slog.New(slog.DiscardHandler))
			if err == nil && len(s.Expiry()) != 1 {
				t.Errorf("%slocation opens without a certificate", prefix)
			}
		}
	})
}

func FuzzJKS(f *testing.F) {
	data, err := os.ReadFile("testdata/spare_dsa.jks")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data)
	// One empty key that announces four billion certificates.
	f.Add(slices.Concat(jksMagic, []byte{0, 0, 0, 2, 0, 0, 0, 1, 0, 0, 0, 1}, make([]byte, 2+8+4), []byte{0xff, 0xff, 0xff, 0xff}))
	fuzzStores(f, "JKS")
}

func FuzzPEM(f *testing.F) {
	notAfter := time.Now().Add(time.Hour)
	authority, err := NewAuthority(notAfter)
	if err != nil {
		f.Fatal(err)
	}
	keys, err := authority.Issue("node", notAfter, "localhost")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(keys)
	f.Add(authority.PEM)
	fuzzStores(f, "PEM")
}
