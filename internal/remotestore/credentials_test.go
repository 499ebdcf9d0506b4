package remotestore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
)

func TestAHalfWrittenCredentialsFileLeavesTheLastKeysInUse(t *testing.T) {
	reports := 0
	f := &credentialsFile{fsys: real.New(real.Options{}).FS(), path: filepath.Join(t.TempDir(), "credentials"), report: func(env.ObjectVerb, error) { reports++ }}
	if _, err := f.get(); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without a file: %v", err)
	}
	for _, c := range []struct{ text, want string }{
		{"aws.access.key.id=first\naws.secret.access.key=s", "first"},
		{"aws.access.key.id=second", "first"},
		{"rsm.config.storage.aws.access.key.id=third\naws.access.key.id=second\naws.secret.access.key=s", "third"},
	} {
		if err := os.WriteFile(f.path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := f.get(); got.AccessKeyID != c.want || err != nil {
			t.Errorf("%q gives the key %q: %v", c.text, got.AccessKeyID, err)
		}
	}
	if reports != 1 {
		t.Errorf("%d reports", reports)
	}
}
