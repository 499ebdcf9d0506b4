//go:build interop

package security

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// shell runs a script in a new directory, and returns the directory with a trailing slash.
func shell(t *testing.T, script string) string {
	t.Helper()
	dir := t.TempDir()
	servertest.Run(t, "cd "+dir+"\nP="+secret+"\nPATH=$PATH:/usr/sbin\n"+script, "sh", "-e")
	return dir + "/"
}

// javaUser returns the output of Kafka's tool that creates a delegation token, which names the user.
func (n *node) javaUser(t *testing.T, jvm *servertest.JVM, properties ...string) string {
	t.Helper()
	o := jvm.Run(t, "org.apache.kafka.tools.DelegationTokenCommand", "--create", "--max-life-time-period", "-1",
		"--bootstrap-server", n.addr, "--command-config", file(t, append(properties, "default.api.timeout.ms=30000")...))
	return o.Out + o.Err
}

const makeStores = `
K="keytool -J-XX:TieredStopAtLevel=1 -noprompt"
openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.pem -subj /CN=ca
openssl req -newkey rsa:2048 -nodes -keyout key.pem -out csr -utf8 -multivalue-rdn \
	-subj '/DC=org/O=Acme, Inc. #1 a=b/OU=Zürich+UID=7/emailAddress=a@example.com/CN=localhost'
openssl x509 -req -in csr -CA ca.pem -CAkey ca.key -out cert.pem
openssl pkcs8 -topk8 -in key.pem -passout pass:$P -v1 PBE-SHA1-3DES | cat - cert.pem > des.pem
openssl pkcs8 -topk8 -in key.pem -passout pass:$P -v2 aes-256-cbc | cat - cert.pem > aes.pem
openssl pkcs12 -export -name k -inkey key.pem -in cert.pem -certfile ca.pem -passout pass:$P -out openssl.p12
$K -importkeystore -srckeystore openssl.p12 -srcstorepass $P -destkeystore key.jks -deststoretype JKS -deststorepass $P -srcalias k -destkeypass key$P
cp openssl.p12 both.p12
$K -importcert -file ca.pem -keystore both.p12 -storepass $P
$K -importcert -file ca.pem -keystore trust.jks -storetype JKS -storepass $P
$K -importcert -file ca.pem -keystore trust.p12 -storepass $P
`

// Stores made by keytool and openssl work on the node and in the tools, and a certificate has the
// principal that Kafka gives it.
func TestStores(t *testing.T) {
	dir, jvm := shell(t, makeStores), servertest.StartJVM(t)
	stores := func(keys, trust string, more ...string) string {
		return "ssl.keystore.location=" + dir + keys + "\nssl.truststore.location=" + dir + trust + "\n" + strings.Join(more, "\n")
	}
	const (
		passwords = "ssl.keystore.password=" + secret + "\nssl.truststore.password=" + secret
		pem       = "ssl.keystore.type=PEM\nssl.truststore.type=PEM\nssl.key.password=" + secret
		protocol  = "security.protocol=SSL"
		rules     = `ssl.principal.mapping.rules=RULE:^CN=x/y/,RULE:(.*)/<$1>/`
	)
	jks := stores("key.jks", "trust.jks", "ssl.keystore.password="+secret, "ssl.key.password=key"+secret)
	kafka := configure(t, "SSL", jks, rules, "ssl.client.auth=required")
	jvm.StartKafka(t, kafka.Cluster)
	principal := regexp.MustCompile(`User:<CN=localhost.*?org>\S* `).FindString(kafka.javaUser(t, jvm, protocol, jks))
	if t.Log(principal); principal == "" {
		t.Fatal("Kafka named no principal")
	}
	for _, settings := range []string{
		jks, stores("openssl.p12", "trust.p12", passwords, "ssl.keystore.type=PKCS12"), stores("both.p12", "both.p12", passwords),
		stores("des.pem", "ca.pem", pem), stores("aes.pem", "ca.pem", pem, "ssl.cipher.suites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"),
	} {
		n := start(t, "SSL", settings, rules, "ssl.client.auth=required")
		contains(t, settings, n.javaUser(t, jvm, protocol, jks), principal)
		tool(t, kafka.listTopics(t, protocol, settings)...)
		toolFails(t, "password", n.listTopics(t, protocol, strings.ReplaceAll(settings, secret, secret+"?"))...)
		servertest.Run(t, "", "kcat", "-L", "-m", "30", "-b", n.addr, "-X", protocol, "-X", "ssl.ca.location="+dir+"ca.pem",
			"-X", "ssl.keystore.location="+dir+"openssl.p12", "-X", "ssl.keystore.password="+secret)
	}
}

// startKDC runs MIT Kerberos on loopback. The directory has the keytab of kafka/localhost and alice,
// and alice's ticket cache.
func startKDC(t *testing.T) (dir string) {
	t.Helper()
	dir, _ = startKDCProcess(t)
	return dir
}

func startKDCProcess(t *testing.T) (dir string, _ *os.Process) {
	t.Helper()
	addr, db := fmt.Sprint("127.0.0.1:", servertest.FreePorts(t, 1)[0]), t.TempDir()
	conf := file(t, "[libdefaults]", "default_realm = TEST", "dns_lookup_kdc = false", "dns_lookup_realm = false", "rdns = false",
		"dns_canonicalize_hostname = fallback", `qualify_shortname = ""`, "udp_preference_limit = 1",
		"[realms]", "TEST = {", "kdc = "+addr, "kdc_listen = "+addr, "kdc_tcp_listen = "+addr,
		"database_name = "+db+"/db", "key_stash_file = "+db+"/stash", "}", "[domain_realm]", "localhost = TEST")
	t.Setenv("KRB5_CONFIG", file(t, "include "+conf))
	t.Setenv("KRB5_KDC_PROFILE", conf)
	dir = shell(t, `kdb5_util create -s -P $P
		for p in kafka/localhost alice; do kadmin.local addprinc -randkey $p; kadmin.local ktadd -k keytab $p; done`)
	t.Setenv("KRB5CCNAME", "FILE:"+dir+"cache")
	kdc := exec.CommandContext(t.Context(), "/usr/sbin/krb5kdc", "-n")
	check(t, kdc.Start())
	t.Cleanup(func() { _ = kdc.Wait() })
	eventually(t, "kinit", func() error { return exec.Command("kinit", "-k", "-t", dir+"keytab", "alice").Run() })
	return dir, kdc.Process
}

// Java and Ottla's tools log in to Ottla and to Kafka with each mechanism, and kcat to Ottla.
func TestMechanisms(t *testing.T) {
	p, idp, dir := newPKI(t), startProvider(t), startKDC(t)
	t.Setenv("JAVA_TOOL_OPTIONS", "-Djava.security.krb5.conf="+os.Getenv("KRB5_CONFIG")+
		" -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="+idp.url+"/token,"+idp.url+"/jwks")
	const kerberos = "sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required "
	keytab := kerberos + `useKeyTab=true storeKey=true keyTab="` + dir + `keytab" principal=`
	settings := []string{
		p.settings(p.issue("node", time.Hour)), passwordSettings, idp.serverSettings(), clients + "gssapi." + keytab + `"kafka/localhost@TEST";`,
		"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER,GSSAPI", "sasl.kerberos.service.name=kafka",
		"sasl.kerberos.principal.to.local.rules=RULE:[1:$1@$0](.*@TEST)s/@.*//U,DEFAULT", "connections.max.reauth.ms=60000",
	}
	jvm, n, kafka := servertest.StartJVM(t), start(t, "SASL_SSL", settings...), configure(t, "SASL_SSL", settings...)
	jvm.StartKafka(t, kafka.Cluster)
	base := "security.protocol=SASL_SSL\nsasl.kerberos.service.name=kafka\nssl.truststore.type=PEM\nssl.truststore.location=" + p.trust
	inKafkasWords := strings.NewReplacer("unknown user or wrong password", "Invalid username or password",
		"invalid credentials for", "invalid credentials with SASL mechanism")
	for login, want := range map[string]string{
		"sasl.mechanism=PLAIN\n" + plainModule + aliceLogin + ";":                              "User:alice ",
		"sasl.mechanism=SCRAM-SHA-256\n" + scramModule + aliceLogin + ";":                      "User:alice ",
		"sasl.mechanism=SCRAM-SHA-512\n" + scramModule + aliceLogin + ";":                      "User:alice ",
		idp.clientSettings(secret):                                                             "User:alice ",
		keytab + `"alice@TEST";`:                                                               "User:ALICE ",
		kerberos + "useTicketCache=true;":                                                      "User:ALICE ",
		"sasl.mechanism=PLAIN\n" + plainModule + " username=alice password=no;":                "Authentication failed: unknown user or wrong password",
		"sasl.mechanism=SCRAM-SHA-256\n" + scramModule + " username=alice password=no;":        "invalid credentials for SCRAM-SHA-256",
		"sasl.mechanism=OAUTHBEARER\n" + oauthModule + " unsecuredLoginStringClaim_sub=alice;": `{"status":"invalid_token"}`,
	} {
		for name, server := range map[string]*node{"Ottla": n, "Kafka": kafka} {
			want := want
			if server == kafka {
				want = inKafkasWords.Replace(want)
			}
			contains(t, "Java to "+name+": "+login, server.javaUser(t, jvm, base, login), want)
			out, _ := servertest.Ottla(t, "delegation-tokens", "--create", "--max-life-time-period", "-1",
				"--bootstrap-server", server.addr, "--command-config", file(t, base, login))
			contains(t, "the tool to "+name+": "+login, out, want)
		}
	}
	// librdkafka before 2.6.1 sends a wrong SCRAM nonce, which Kafka refuses too.
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "GSSAPI"} {
		kcat := func(server *node, seconds string) error {
			return exec.Command("kcat", "-L", "-m", seconds, "-b", server.addr, "-X", "security.protocol=SASL_SSL", "-X", "ssl.ca.location="+p.trust,
				"-X", "sasl.mechanism="+mechanism, "-X", "sasl.username=alice", "-X", "sasl.password="+secret, "-X", "sasl.kerberos.kinit.cmd=true").Run()
		}
		if strings.HasPrefix(mechanism, "SCRAM") && kcat(kafka, "2") != nil {
			t.Logf("Kafka refuses this kcat with %s", mechanism)
		} else if err := kcat(n, "30"); err != nil {
			t.Errorf("kcat with %s: %v", mechanism, err)
		}
	}
}

// A current librdkafka logs in with SCRAM and OAUTHBEARER. It needs Python's confluent-kafka.
func TestLibrdkafkaMechanisms(t *testing.T) {
	p, idp, stranger := newPKI(t), startProvider(t), startProvider(t)
	n := start(t, "SASL_SSL", p.settings(p.issue("node", time.Hour)), passwordSettings, idp.serverSettings(),
		"sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER")
	const (
		password = " sasl.username=alice sasl.password="
		oidc     = "OAUTHBEARER sasl.oauthbearer.method=oidc sasl.oauthbearer.client.id=alice sasl.oauthbearer.client.secret=" + secret +
			" sasl.oauthbearer.token.endpoint.url="
	)
	for login, want := range map[string]string{
		"SCRAM-SHA-256" + password + secret: "served",
		"SCRAM-SHA-512" + password + secret: "served",
		"SCRAM-SHA-512" + password + "no":   "invalid credentials",
		oidc + idp.url + "/token":           "served",
		oidc + stranger.url + "/token":      "invalid_token",
	} {
		args := []string{"rdkafka_login.py", "bootstrap.servers=" + n.addr, "security.protocol=SASL_SSL", "ssl.ca.location=" + p.trust}
		contains(t, login, servertest.Run(t, "", "python3", append(args, strings.Fields("sasl.mechanism="+login)...)...), want)
	}
}

func TestKerberosBetweenNodes(t *testing.T) {
	const service = "sasl.kerberos.service.name=kafka"
	login := `sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab="` +
		startKDC(t) + `keytab" principal="kafka/localhost@TEST";`
	runOver(t, "GSSAPI", "kafka", service+"\n"+login, service, "listener.name.plaintext.gssapi."+login, "listener.name.controller.gssapi."+login)
}
