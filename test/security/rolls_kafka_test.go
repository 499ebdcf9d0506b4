//go:build interop

package security

import (
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

func TestSecurityRollsBesideKafka(t *testing.T) {
	thorough.Only(t)
	// Only the optimizing compiler has fast AES-GCM, which a restarted Kafka needs to catch up on a busy machine.
	t.Setenv("_JAVA_OPTIONS", "-XX:TieredStopAtLevel=4")
	rollSecurity(t, (*servertest.Cluster).LaunchKafka)
}
