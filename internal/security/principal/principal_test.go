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

// The users are those of Kafka 4.4.0.
func TestPatternsMeanWhatTheyMeanInJava(t *testing.T) {
	for _, c := range []struct{ rule, name, user string }{
		{`^CN=([a-z&&[^x]]+)$/$1/`, "CN=alice", "alice"},
		{`^CN=([a-z&&[^x]]+)$/$1/`, "CN=max", "CN=max"},
		{`^CN=(\p{Alnum}+)$/$1/`, "CN=app7", "app7"},
		{`^CN=(\p{Alnum}+)$/$1/`, "CN=é", "CN=é"},
		{`CN=([[:alpha:]]+)/$1/`, "CN=bob", "CN=bob"},
		{`(?i)cn=kafka/broker/`, "CN=\u212aafka", "CN=\u212aafka"},
		{`CN=(.*)/$1/`, "CN=a\u2028b", "CN=a\u2028b"},
		{`CN=(?<user>\w+)\Q.*\E/${user}/`, "CN=a.*", "a"},
		{`CN=(.*)/$1/L`, "CN=ADMİN", "admi\u0307n"},
		{`CN=(.*)/$1/L`, "CN=ΟΔΥΣΣΕΑΣ", "οδυσσεας"},
		{`CN=(.*)/$1/U`, "CN=straße", "STRASSE"},
		{`(.*)/<$1>/`, "CN=a", "<CN=a><>"},
		{`CN=.*/$1/`, "CN=a", ""},
	} {
		rules, err := ParseCertificateRules("RULE:" + c.rule + ",DEFAULT")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := rules.Map(c.name); got != c.user || (err != nil) != (c.user == "") {
			t.Errorf("%s maps %q to %q, %v; want %q", c.rule, c.name, got, err, c.user)
		}
	}
}

func TestInexactPatternsAreRefusedByName(t *testing.T) {
	for source, named := range map[string]string{
		`(?=a)a`: "(?=a", `(a)\1`: `\1`, `a*+`: "*+", `\ba`: `\b`, `(?iu)é`: "flag u", `(?U)\w+`: "flag U", `(a*)*`: "can be empty",
		`\p{javaLowerCase}`: "javaLowerCase", `((a)b)*`: "$2", `[a`: "unfinished", `[a&&[a]b&&[^a]]`: "between two &&",
	} {
		if _, err := ParseCertificateRules("RULE:" + source + "/$2/"); err == nil || !strings.Contains(strings.SplitN(err.Error(), "/: ", 2)[1], named) {
			t.Errorf("%s: %v; want an error that names %s", source, err, named)
		}
	}
}

func TestKerberosSeparatorsInsideComponents(t *testing.T) {
	rules, err := ParseKerberosRules([]string{`RULE:[1:$1@$0](.*@HOME)s/@.*//`}, "HOME")
	if err != nil {
		t.Fatal(err)
	}
	if user, err := rules.Map([]string{"admin@guest.example"}, "HOME"); err == nil {
		t.Errorf("an enterprise name maps to %q", user)
	}
}
