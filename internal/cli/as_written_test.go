package cli

import (
	"testing"

	"github.com/ottla-io/ottla/ottlatest"
)

// These tests show that a tool does what its user wrote, or names the doubt.

func TestAGroupChangesOnlyAsTheFlagsSay(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("t", 1), ottlatest.Topic("u", 1))
	c.Produce("t", make([]ottlatest.Record, 5)...)
	tool := "ottla consumer-groups -b " + c.BootstrapServers()
	reset := tool + " --reset-offsets --execute --group g"
	expectResult(t, reset+" --topic t --to-offset 9", 0, `g +t +0 +5\n.*offsets 0 to 5, so group g gets 5 instead of 9`)
	expectResult(t, reset+" --from-file "+settingsFile(t, "topic,partition,offset\nt,0,3,\n\n"), 0, `g +t +0 +3\n$`)
	for args, cause := range map[string]string{
		reset + " --topic t --to-offset -1":                                 `-1 is negative`,
		reset + " --topic u --all-topics --to-earliest":                     `cannot be combined`,
		reset + " --all-groups --topic t --to-earliest":                     `cannot be combined`,
		reset + " --topic u --from-file " + settingsFile(t, "t,0,0\nu,0,0"): `t-0, which --topic does not name`,
		tool + " --delete --group g --dry-run":                              `cannot be combined`,
		tool + " --delete --group other --all-groups":                       `cannot be combined`,
		tool + " --delete-offsets --group g --topic t --dry-run":            `cannot be combined`,
		tool + " --delete-offsets --group g --group h --topic t":            `takes one --group`,

		tool + " --reset-offsets --execute --all-groups --from-file " + settingsFile(t, "new,t,0,1"): `group "new" are not used`,
	} {
		expectResult(t, args, 1, cause)
	}
	expectResult(t, tool+" --describe --group g", 0, `g +t +0 +3 `)
}
