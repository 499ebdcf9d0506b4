package sasl

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"

	"github.com/ottla-io/ottla/internal/config"
)

// migrate check prints the warnings of a server's start.
func TestKeytabWithoutAESIsNamed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keytab")
	t.Setenv("KRB5_CONFIG", path+".missing")
	for cipher, wantsWarning := range map[int32]bool{etypeID.RC4_HMAC: true, etypeID.AES128_CTS_HMAC_SHA256_128: false} {
		keys := keytab.New()
		if err := keys.AddEntry("kafka/a.test", "TEST", "secret", time.Unix(0, 0), 1, cipher); err != nil {
			t.Fatal(err)
		}
		data, err := keys.Marshal()
		if err == nil {
			err = os.WriteFile(path, data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer
		o := Options{Settings: config.ClientView(nil), Log: slog.New(slog.NewTextHandler(&log, nil))}
		_, err = gssapiServer(o, map[string]string{"keyTab": path, "principal": "kafka/a.test@TEST"})
		if err != nil || strings.Contains(log.String(), "no AES key") != wantsWarning {
			t.Errorf("encryption type %d: got %v and the log %s", cipher, err, &log)
		}
	}
}
