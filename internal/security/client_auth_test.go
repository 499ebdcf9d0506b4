package security

import (
	"testing"

	"github.com/ottla-io/ottla/internal/config"
)

// A trust store is a file or inline certificates, and stands in the node's file or in its stored settings.
func TestEachFormOfATrustStoreLetsItsListenerAskForCertificates(t *testing.T) {
	const base = "process.roles=broker\nnode.id=1\ncontroller.listener.names=C\ncontroller.quorum.bootstrap.servers=localhost:1\n" +
		"listeners=A://localhost:2,B://localhost:3\ninter.broker.listener.name=A\nlistener.security.protocol.map=C:PLAINTEXT,A:SSL,B:SSL\n"
	for _, key := range []string{"ssl.truststore.location", "ssl.truststore.certificates"} {
		own, other := config.ListenerKey("B", key), config.ListenerKey("A", key)
		for _, c := range []struct {
			inFile, stored string
			starts         bool
		}{
			{inFile: key, starts: true}, {inFile: own, starts: true}, {stored: own, starts: true},
			{inFile: other}, {stored: other}, {},
		} {
			for _, clientAuth := range []string{"required", "requested"} {
				text := base + config.ListenerKey("B", clientAuthKey) + "=" + clientAuth + "\n"
				if c.inFile != "" {
					text += c.inFile + "=authorities\n"
				}
				node, err := config.Load("test", []byte(text))
				if err != nil {
					t.Fatal(err)
				}
				err = CheckClientAuth(node, func() config.Layers { return config.Layers{Broker: map[string]string{c.stored: "authorities"}} })
				if (err == nil) != c.starts {
					t.Errorf("listener B with ssl.client.auth=%s and %+v: %v", clientAuth, c, err)
				}
			}
		}
	}
}
