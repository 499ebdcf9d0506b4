package cli

import (
	"testing"
	"testing/synctest"
)

func TestAnUpgradeThatWouldLowerMinISRIsRefusedUntilTheValueIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const (
			feature = "eligible.leader.replicas.version"
			upgrade = "features upgrade --feature " + feature + "=1"
			forAll  = "configs --alter --entity-type brokers --entity-default --add-config min.insync.replicas="
		)
		w := newWorld(t, condition{}, true)
		w.expect(t.Context(), "features disable --feature "+feature, `exit 0`)
		w.expect(t.Context(), forAll+"1", `exit 0`)
		w.expect(t.Context(), "configs --alter --broker 2 --add-config min.insync.replicas=2", `exit 0`)
		w.expect(t.Context(), upgrade, `(?s)would lower min.insync.replicas on broker 2 from 2 to 1.*--entity-default --add-config min.insync.replicas=2\n.*exit 1`)
		w.expect(t.Context(), "features describe", feature+`.*FinalizedVersionLevel: 0`)

		w.expect(t.Context(), forAll+"2", `exit 0`)
		w.expect(t.Context(), upgrade, `exit 0`)
		w.expect(t.Context(), "configs --describe --all --broker 2", `min.insync.replicas=2 `)
	})
}
