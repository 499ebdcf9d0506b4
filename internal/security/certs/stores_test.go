package certs

import (
	"crypto/x509"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/ottla-io/ottla/internal/config"
)

func openWith(log *strings.Builder, settings ...string) (*Store, error) {
	properties := map[string]string{}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		properties[key] = value
	}
	return Open(config.ClientView(properties), slog.New(slog.NewTextHandler(log, nil)))
}

// testdata/make_stores.sh made the files. Java trusts the same certificates, and the two skipped ones.
func TestStoresOfOtherTools(t *testing.T) {
	for name, want := range map[string]struct{ keyPassword, trusted, warning string }{
		"bundled.p12":       {trusted: "node"},
		"imported.p12":      {trusted: "ca node"},
		"no_mac.p12":        {trusted: "node"},
		"bouncy_castle.p12": {trusted: "node"},
		"key_password.p12":  {trusted: "node", keyPassword: "key secret"},
		"spare_dsa.jks":     {trusted: "dsa node", warning: "its type is DSA"},
		"brainpool.p12":     {trusted: "ca", warning: "Skipped a certificate"},
	} {
		path, log := filepath.Join("testdata", name), new(strings.Builder)
		settings := []string{"ssl.truststore.location=" + path, "ssl.truststore.password=secret"}
		if name != "brainpool.p12" {
			settings = append(settings, "ssl.keystore.location="+path, "ssl.keystore.password=secret", "ssl.key.password="+want.keyPassword)
		}
		s, err := openWith(log, settings...)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		var trusted []string
		for _, c := range s.current.Load().trusted {
			trusted = append(trusted, c.Subject.CommonName)
		}
		if slices.Sort(trusted); strings.Join(trusted, " ") != want.trusted || !strings.Contains(log.String(), want.warning) {
			t.Errorf("%s: trusts %v, and logs %q; want %+v", name, trusted, log, want)
		}
		if _, err := openWith(log, append(settings, "ssl.truststore.password=wrong")...); err == nil || !strings.Contains(err.Error(), "password is incorrect") {
			t.Errorf("%s with a wrong password: %v", name, err)
		}
	}
}

func TestPKCS12Ciphers(t *testing.T) {
	pair := newReloadFixture(t).current.Load().keys[0]
	for name, encoder := range map[string]*pkcs12.Encoder{"RC2": pkcs12.LegacyRC2, "3DES": pkcs12.LegacyDES, "AES": pkcs12.Modern2023, "PBMAC1": pkcs12.Modern2026} {
		const password = "pässword longer than one block of SHA-1"
		data, err := encoder.Encode(pair.PrivateKey, pair.Leaf, nil, password)
		if err != nil {
			t.Fatal(err)
		}
		entries, err := keyEntries(data, password, password)
		if err == nil {
			_, err = usableKeys(entries, slog.Default())
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		data[len(data)/2] ^= 1
		if _, err := keyEntries(data, password, password); err == nil {
			t.Errorf("%s: a damaged file was read", name)
		}
	}
}

func FuzzPKCS12(f *testing.F) {
	for _, name := range []string{"no_mac.p12", "bouncy_castle.p12"} {
		data, _ := os.ReadFile(filepath.Join("testdata", name))
		f.Add(data)
		f.Add(data[:len(data)/2])
	}
	f.Fuzz(func(_ *testing.T, data []byte) { _, _ = openPKCS12(data, "") })
}

// Each of these would otherwise leave more trust, or weaker ciphers, than the operator asked for.
func TestSettingsFailClosed(t *testing.T) {
	f := newReloadFixture(t)
	unmarked, err := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{}, "secret")
	f.check(err)
	write := func(data []byte) string {
		path := filepath.Join(t.TempDir(), "store")
		f.check(os.WriteFile(path, data, 0o600))
		return "ssl.truststore.location=" + path
	}
	for _, c := range []struct{ setting, options, clientAuth, want string }{
		{setting: write(unmarked), want: "no certificate that is marked as trusted"},
		{setting: write([]byte{0xce, 0xce, 0xce, 0xce}), want: "keytool -importkeystore"},
		{setting: "ssl.truststore.type=BCFKS", want: "keytool -importkeystore"},
		{setting: "ssl.truststore.location=testdata/missing", want: "missing"},
		{setting: "ssl.truststore.location=", want: "ssl.truststore.password is set"},
		{setting: "ssl.trustmanager.algorithm=Spiffe", want: "ssl.trustmanager.algorithm"},
		{setting: "ssl.engine.factory.class=com.example.Engine", want: "ssl.engine.factory.class"},
		{setting: "ssl.enabled.protocols=TLSv1.1", want: "leave no protocol"},
		{setting: "ssl.cipher.suites=TLS_DHE_RSA_WITH_AES_256_GCM_SHA384", want: "leave no protocol"},
		{setting: "ssl.cipher.suites=TLS_AES_256_GCM_SHA384", want: "cannot serve TLSv1.3"},
		{clientAuth: "requierd", want: "ssl.client.auth"},
		{setting: "ssl.truststore.location=", options: "-Djavax.net.ssl.trustStore=testdata/missing", want: "javax.net.ssl.trustStore"},
	} {
		t.Setenv("KAFKA_OPTS", c.options)
		s, err := openWith(new(strings.Builder), "ssl.truststore.location=testdata/imported.p12", "ssl.truststore.password=secret", c.setting)
		if err == nil {
			err = s.CheckServer(c.clientAuth)
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
