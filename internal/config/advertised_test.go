package config

import (
	"strings"
	"testing"
)

func TestAStaticVoterAdvertisesItsOwnEntry(t *testing.T) {
	const common = "process.roles=controller node.id=2 controller.listener.names=A,B listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT " +
		"controller.quorum.voters=1@c1:9093,2@c2:19093 "
	for settings, want := range map[string]string{
		"listeners=A://:9093,B://:9094":                                     "c2:19093 :9094",
		"listeners=A://0.0.0.0:9093,B://0.0.0.0:9094":                       "c2:19093 :9094",
		"listeners=A://own:9093,B://:9094":                                  "own:9093 :9094",
		"listeners=A://:9093,B://:9094 advertised.listeners=A://given:9093": "given:9093 :9094",
	} {
		n, err := Load("", []byte(strings.ReplaceAll(common+settings, " ", "\n")))
		if err != nil {
			t.Fatal(err)
		}
		if got := n.AdvertisedListeners[0].Addr() + " " + n.AdvertisedListeners[1].Addr(); got != want {
			t.Errorf("%s: advertises %s, want %s", settings, got, want)
		}
	}
}
