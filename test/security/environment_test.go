package security

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

const standardAuthorizerSetting = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// The environment of a Compose file for Bitnami's image, with SASL everywhere and ACLs.
func TestBitnamiVariables(t *testing.T) {
	t.Parallel()
	ports := servertest.FreePorts(t, 2)
	n, controller := &node{addr: fmt.Sprint("127.0.0.1:", ports[0])}, fmt.Sprint("127.0.0.1:", ports[1])
	n.Server = servertest.LaunchProgram(t, "env", "KAFKA_CFG_NODE_ID=0", "KAFKA_CFG_PROCESS_ROLES=controller,broker", "KAFKA_CFG_LOG_DIRS="+t.TempDir(),
		"KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@"+controller, "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://"+n.addr+",CONTROLLER://"+controller,
		"KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:SASL_PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT", "KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER",
		"KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN", "KAFKA_CONTROLLER_PASSWORD=c"+secret,
		"KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT", "KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN",
		"KAFKA_INTER_BROKER_USER=broker", "KAFKA_INTER_BROKER_PASSWORD=b"+secret, "KAFKA_CLIENT_USERS=alice", "KAFKA_CLIENT_PASSWORDS="+secret,
		"KAFKA_CFG_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "KAFKA_CFG_SUPER_USERS=User:broker;User:controller_user",
		servertest.Binary(t), "server")
	n.WaitFor(t, servertest.Started)
	create := func(login kgo.Opt) error {
		_, err := kadm.NewClient(connect(t, n.addr, login)).CreateTopic(bounded(t), 1, 1, nil, "t")
		return err
	}
	n.refuses(t, "before SASL was complete")
	n.refuses(t, "unknown user or wrong password", plainLogin("user", "bitnami"))
	for _, login := range []kgo.Opt{plainLogin("alice", secret), kgo.SASL(alice.AsSha512Mechanism())} {
		if err := create(login); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("a user without ACLs gets %v", err)
		}
	}
	check(t, create(plainLogin("broker", "b"+secret)))
	if log := n.Log(); strings.Contains(log, secret) || strings.Contains(log, "ignored") {
		t.Error("the log shows a secret, or a variable was ignored")
	}
}

func TestACLHostsThatWouldNotBeEnforced(t *testing.T) {
	t.Parallel()
	c := servertest.New(t, standardAuthorizerSetting, "super.users=User:ANONYMOUS")
	c.FormatWith("--release-version", "4.3")
	c.Format(t)
	s := c.Start(t)
	deny := func(host string) []string {
		return []string{"acls", "--bootstrap-server", c.Bootstrap, "--add", "--topic", "t", "--deny-principal", "User:a", "--deny-host", host}
	}
	toolFails(t, "needs metadata.version 4.4-IV1", deny("10.0.0.0/8")...)
	tool(t, "features", "--bootstrap-server", c.Bootstrap, "upgrade", "--release-version", "4.4")
	tool(t, deny("10.0.0.0/8")...)
	toolFails(t, "is not one CIDR range", deny("127.0.0.0/8,10.0.0.0/8")...)
	toolFails(t, "can match no client", deny("db.example")...)
	tool(t, "acls", "--bootstrap-server", c.Bootstrap, "--add", "--topic", "t", "--allow-principal", "User:a", "--allow-host", "db.example")
	s.WaitFor(t, "ACLs match no client")
}

// start checks that neither the log nor DescribeConfigs shows the secret.
func TestURLsAreShownWithoutCredentials(t *testing.T) {
	t.Parallel()
	collector := fmt.Sprint("127.0.0.1:", servertest.FreePorts(t, 1)[0])
	url := "http://user:" + secret + "@" + collector + "/v1/metrics?key=" + secret
	n := start(t, "PLAINTEXT", "ottla.telemetry.otlp.url="+url, clients+"sasl.oauthbearer.jwks.endpoint.url="+url)
	tool(t, n.alterArgs(t, "listener.name.later.sasl.oauthbearer.token.endpoint.url="+url)...)
	if out := tool(t, "configs", "--bootstrap-server", n.Bootstrap, "--describe", "--all", "--broker", "1"); !strings.Contains(out, "=http://[hidden]@"+collector+"/v1/metrics?[hidden]") {
		t.Errorf("the URL is not described:\n%s", out)
	}
}

func TestVariablesThatOverrideTheFileAreLogged(t *testing.T) {
	t.Parallel()
	c := servertest.New(t, "log.retention.hours=168")
	c.Format(t)
	ottla, script := servertest.Binary(t), filepath.Join(t.TempDir(), "kafka-server-start.sh")
	check(t, os.Symlink(ottla, script))
	launch := func(until string, words ...string) string {
		s := servertest.LaunchProgram(t, "env", append([]string{"KAFKA_LOG_RETENTION_HOURS=1", "KAFKA_SSL_KEY_PASSWORD=" + secret}, words...)...)
		defer s.Kill()
		s.WaitFor(t, until)
		if strings.Contains(s.Log(), secret) {
			t.Error("the output shows a secret")
		}
		return s.Log()
	}
	// Each of these two would stop ottla server.
	contains(t, "the log of the script", launch("Starting node", "KAFKA_NODE_ID=77", "KAFKA_CFG_ZOOKEEPER_CONNECT=z:2181", script, c.Properties),
		"KAFKA_LOG_RETENTION_HOURS,KAFKA_NODE_ID,KAFKA_SSL_KEY_PASSWORD")
	launch("Starting node", "KAFKA_BROKER_ID=1", script, c.Properties, "--override", "node.id=${env:KAFKA_BROKER_ID}", "--override", "config.providers=env",
		"--override", "config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider")
	const logged = "overrides the configuration file (variable=KAFKA_LOG_RETENTION_HOURS, key=log.retention.hours"
	contains(t, "the log in the image", launch("Starting node", "OTTLA_CONTAINER=true", script, c.Properties), logged)
	contains(t, "the log of ottla server", launch("Starting node", ottla, "server", c.Properties), logged)
	c.Start(t)
	launch("WARN    the variable KAFKA_LOG_RETENTION_HOURS", ottla, "migrate", "check", c.Properties, "--bootstrap-server", c.Bootstrap)
}
