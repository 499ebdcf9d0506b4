package kerberos

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestKrb5Conf(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"krb5.conf": `includedir DIR
includedir DIR/missing
[libdefaults]
  dns_canonicalize_hostname = fallback
  default_realm = SECOND.TEST
  default_tkt_enctypes = aes256-cts-hmac-sha1-96,aes128-cts-hmac-sha1-96
  OTHER.TEST = {
    forwardable = true
  }
[realms]
  CORP.TEST =
  {
    auth_to_local_names = {
      kdc = user
    }
    kdc = b.test:750 # the replica
  }
`,
		"a.conf.rpmsave": "[libdefaults]\ndefault_realm = OLD.TEST\n",
		"corp":           "\ufeff[libdefaults]\r\ndefault_realm = \"CORP.TEST\"\r\n[realms]\r\nCORP.TEST = {\r\nkdc = a.test\r\n}\r\ninclude DIR/domains.txt",
		"domains.txt":    "[domain_realm]\n.corp.test = CORP.TEST\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.ReplaceAll(text, "DIR", dir)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("KAFKA_OPTS", "-Djava.security.krb5.conf="+filepath.Join(dir, "krb5.conf"))
	c, err := LoadConfig()
	if err != nil || len(c.Realms) != 1 {
		t.Fatalf("got %+v, %v", c, err)
	}
	d := c.LibDefaults
	got := fmt.Sprintln(d.DefaultRealm, d.DefaultTktEnctypeIDs, d.Forwardable, d.DNSLookupKDC, c.Realms[0].KDC, c.ResolveRealm("kafka.corp.test"))
	if want := "CORP.TEST [18 17] false true [a.test:88 b.test:750] CORP.TEST\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestKrb5RealmFromSystemProperties(t *testing.T) {
	path := filepath.Join(t.TempDir(), "krb5.conf")
	text := "[libdefaults]\ndefault_realm = OLD.TEST\n[realms]\nCORP.TEST = {\nkdc = old.test\n}\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{path, path + ".missing"} {
		options := "-Djava.security.krb5.conf=" + file + " -Djava.security.krb5.realm=CORP.TEST"
		t.Setenv("KAFKA_OPTS", options)
		if _, err := LoadConfig(); err == nil || !strings.Contains(err.Error(), "java.security.krb5.kdc") {
			t.Errorf("a realm without a KDC: got %v", err)
		}
		t.Setenv("KAFKA_OPTS", options+" -Djava.security.krb5.kdc=a.test:b.test")
		c, err := LoadConfig()
		if err != nil || len(c.Realms) != 1 {
			t.Fatalf("got %+v, %v", c, err)
		}
		if got, want := fmt.Sprintln(c.LibDefaults.DefaultRealm, c.Realms[0].KDC), "CORP.TEST [a.test:88 b.test:88]\n"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
