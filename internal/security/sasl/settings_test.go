package sasl

import (
	"encoding/base64"
	"log/slog"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/spnego"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/jaas"
	"github.com/ottla-io/ottla/test/support/thorough"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func tempFile(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestPropertiesInJAASFile(t *testing.T) {
	me, err := user.Current()
	if err != nil {
		thorough.Lacks(t, "the process has no user: %v", err)
	}
	t.Setenv("KAFKA_OPTS", "-Dgiven=x -Djava.security.auth.login.config="+tempFile(t,
		`A { M required a="${user.name} ${user.home}${/}${given} ${{kept}}"; }; B { M required a="${unknown}"; };`))
	want := me.Username + " " + me.HomeDir + string(os.PathSeparator) + "x ${{kept}}"
	if modules, err := LoginModules("key", "", "A"); err != nil || modules[0].Options["a"] != want {
		t.Errorf("got %v, %v; want %q", modules, err, want)
	}
	if _, err := LoginModules("key", "", "B"); err == nil {
		t.Error("an unknown property was expanded")
	}
}

// ticketCase is a ticket for kafka/host, and the files of the node that receives it.
type ticketCase struct {
	krb5Conf, realm string
	cipher          int32
	version         int // of the KDC's key; the keytab has it as version 1
}

func (c ticketCase) present(t *testing.T) error {
	t.Helper()
	keys := func(version int) *keytab.Keytab {
		k := keytab.New()
		must(0, k.AddEntry("kafka/host", c.realm, "password", time.Now(), uint8(version), c.cipher))
		return k
	}
	t.Setenv("KRB5_CONFIG", tempFile(t, "[libdefaults]\n"+c.krb5Conf))
	start, err := NewServer(Options{
		Mechanism: "GSSAPI", Settings: config.ClientView(map[string]string{"sasl.kerberos.principal.to.local.rules": "DEFAULT"}), Log: slog.New(slog.DiscardHandler),
		Modules: []jaas.Module{{Class: gssapiMechanism.module, Options: map[string]string{
			"principal": "kafka/host@HOME", "keyTab": tempFile(t, string(must(keys(1).Marshal()))),
		}}},
	})
	if err != nil {
		return err
	}
	alice, now := credentials.New("alice", "HOME"), time.Now()
	ticket, key, err := messages.NewTicket(alice.CName(), "HOME", types.NewPrincipalName(nametype.KRB_NT_PRINCIPAL, "kafka/host"), c.realm,
		types.NewKrbFlags(), keys(c.version), c.cipher, c.version, now, now, now.Add(time.Hour), now.Add(time.Hour))
	token := must(spnego.NewKRB5TokenAPREQ(&client.Client{Credentials: alice}, must(ticket, err), key, nil, nil))
	_, _, err = start()(must(token.Marshal()))
	return err
}

func TestTickets(t *testing.T) {
	const home, aes = "default_realm = HOME\n", etypeID.AES128_CTS_HMAC_SHA1_96
	for c, refusal := range map[ticketCase]string{
		{home, "HOME", aes, 1}:              "",
		{home, "HOME", aes, 3}:              "",
		{home, "OTHER", aes, 1}:             "not for kafka/host@HOME",
		{home, "HOME", etypeID.RC4_HMAC, 1}: "allow_weak_crypto",
		{home + "permitted_enctypes = aes256-cts-hmac-sha1-96", "HOME", aes, 1}: "permitted_enctypes",
		{"", "HOME", aes, 1}:                        "no rule",
		{home + "clockskew = soon", "HOME", aes, 1}: "clockskew",
	} {
		if err := c.present(t); (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
			t.Errorf("%+v: %v; want %q", c, err, refusal)
		}
	}
}

func TestSubjectsStayApart(t *testing.T) {
	unsigned := config.ClientView(map[string]string{
		"sasl.server.callback.handler.class": kafkaSecurity + "oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler",
	})
	start := must(NewServer(Options{Mechanism: "OAUTHBEARER", Settings: unsigned, Log: slog.New(slog.DiscardHandler)}))
	for subject, want := range map[string]string{`admin\u00a0`: "admin\u00a0", ` admin`: " admin", `a\ud800`: "", `\t`: ""} {
		claims := base64.RawURLEncoding.EncodeToString([]byte(`{"exp":9999999999,"sub":"` + subject + `"}`))
		_, id, _ := start()([]byte("n,,\x01auth=Bearer eyJhbGciOiJub25lIn0." + claims + ".\x01\x01"))
		if (id == nil) != (want == "") || id != nil && id.User != want {
			t.Errorf("%s is %+v, want %q", subject, id, want)
		}
	}
}

// Nothing that a node cannot load or honour leaves it with a mechanism that checks less.
func TestServersFailClosed(t *testing.T) {
	keys := "file:" + tempFile(t, `{"keys":[]}`)
	const handler, url, audience = "sasl.server.callback.handler.class", "sasl.oauthbearer.jwks.endpoint.url", "sasl.oauthbearer.expected.audience"
	for want, settings := range map[string]map[string]string{
		"cannot load Java classes": {handler: "com.example.Validator"},
		"jwt.validator.class":      {url: keys, "sasl.oauthbearer.jwt.validator.class": "com.example.Validator"},
		"must be an http":          {handler: oauthValidatorHandler},
		"expected.audience":        {url: keys},
		"expected.issuer":          {url: keys, audience: "a"},
		"not a JSON Web Key Set":   {url: "file:" + tempFile(t, "{}"), audience: "a", "sasl.oauthbearer.expected.issuer": "i"},
	} {
		_, err := NewServer(Options{Mechanism: "OAUTHBEARER", Settings: config.ClientView(settings), Starting: true, Log: slog.New(slog.DiscardHandler)})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v; want an error with %q", settings, err, want)
		}
	}
}

func TestJVMOptionsRestrictLoginModules(t *testing.T) {
	const allowed, disallowed = " -Dorg.apache.kafka.allowed.login.modules=", " -Dorg.apache.kafka.disallowed.login.modules="
	for options, isAllowed := range map[string]bool{
		"": true, allowed + "a.B,a.Module": true, allowed + "a.B": false, allowed: false,
		disallowed + "a.B": true, disallowed + "a.Module": false, disallowed + "a.Module" + allowed + "a.Module": true,
	} {
		t.Setenv("KAFKA_OPTS", options)
		if _, err := LoginModules("sasl.jaas.config", "a.Module required;"); (err == nil) != isAllowed {
			t.Errorf("with %q: got %v", options, err)
		}
	}
	t.Setenv("KAFKA_OPTS", "")
	for _, options := range []string{disallowed + `"a.B, a.Module" -Xmx1g`, `'` + disallowed[1:] + `a.B , a.Module'`} {
		t.Setenv("JAVA_TOOL_OPTIONS", options)
		if _, err := LoginModules("sasl.jaas.config", "a.Module required;"); err == nil {
			t.Errorf("with %s, the module is allowed", options)
		}
	}
}
