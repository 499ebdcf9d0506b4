package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestMisplacedSecretsAreNotPrinted(t *testing.T) {
	const valid = "process.roles=broker\nnode.id=1\ncontroller.listener.names=CONTROLLER\ncontroller.quorum.voters=2@localhost:9093\n"
	for _, secret := range []string{"s3cr3t", "Ab/s3cr3t+x==", "my.s3cr3t.word", "s3cr3t:more", "s3cr3t and more", "eyJ.s3cr3t.x"} {
		slipped := "ssl.key.password=\n" + secret + "\n"
		n, err := Load("f", []byte(valid+slipped))
		if err != nil {
			t.Fatal(err)
		}
		_, invalid := Load("f", []byte(slipped))
		_, joined := Load("f", []byte(valid+"num.partitions=1\\\nssl.key.password="+secret))
		line := n.Unknown[0]
		_, store := ParseStore("s3://bucket/prefix", map[string]string{line.Key: line.Value})
		for _, message := range []string{fmt.Sprint(invalid), fmt.Sprint(joined), fmt.Sprint(store), n.Ignored()[0].Reason} {
			if strings.Contains(message, "s3cr3t") || !strings.Contains(message, "hidden") && !strings.Contains(message, "not shown") {
				t.Errorf("with the secret %q, the message is %q", secret, message)
			}
		}
	}
}
