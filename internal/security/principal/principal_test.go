package principal

import (
	"strings"
	"testing"
)

const certificateSample = `RULE:^CN=(.*?),OU=Services.*$/$1/L, RULE:^CN=([^,]*),OU=(a\/b)$/$1_$20\$$9/U,RULE:^O=.*/org/`

var kerberosSample = []string{`RULE:[2:$1@$0](kafka@OTHER)s/@.*//`, `RULE:[1:$1](App\..*)s/\./-/g/L`, "RULE:[2:$1/$2](bad.*)", "DEFAULT"}

func TestCertificateRules(t *testing.T) {
	rules, err := ParseCertificateRules(certificateSample)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"CN=App,OU=Services,O=x": "app", "CN=u,OU=a/b": "U_A/B0$$9", "O=x": "org", "CN=u,O=x": ""} {
		if got, err := rules.Map(name); got != want || (err != nil) != (want == "") {
			t.Errorf("%s maps to %q, %v; want %q", name, got, err, want)
		}
	}
}

func TestKerberosRules(t *testing.T) {
	rules, err := ParseKerberosRules(kerberosSample, "HOME")
	if err != nil {
		t.Fatal(err)
	}
	for full, want := range map[string]string{
		"kafka/host@OTHER": "kafka", "App.A.B@OTHER": "app-a-b", "alice/admin@HOME": "alice", "alice@OTHER": "", "bad/x@HOME": "", "a/b/c@HOME": "",
	} {
		name, realm, _ := strings.Cut(full, "@")
		if got, err := rules.Map(strings.Split(name, "/"), realm); got != want || (err != nil) != (want == "") {
			t.Errorf("%s maps to %q, %v; want %q", full, got, err, want)
		}
	}
}

// No rule panics, and a Kerberos rule never yields a name with a host or a realm.
func FuzzRules(f *testing.F) {
	for _, rule := range append(kerberosSample, certificateSample) {
		f.Add(rule, "kafka/host")
	}
	f.Fuzz(func(t *testing.T, rule, name string) {
		if rules, err := ParseCertificateRules(rule); err == nil {
			_, _ = rules.Map(name)
		}
		if rules, err := ParseKerberosRules([]string{rule}, "OTHER"); err == nil {
			if user, _ := rules.Map(strings.Split(name, "/"), "OTHER"); strings.ContainsAny(user, "/@") {
				t.Errorf("mapped to %q", user)
			}
		}
	})
}
