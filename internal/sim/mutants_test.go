package sim

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// mutant is a fault in replication: one text of the product in the place of another, in which ON says that this is the mutant that lives. The
// simulator has to find it.
type mutant struct {
	name, file, old, new string
}

var mutants = []mutant{
	{"acks=all does not wait for the followers", "replica/high_watermark.go",
		":= p.leader.HighWatermark(in)", ":= planted.Pick(ON && !p.isUnderMinISR(), in.LogEnd, p.leader.HighWatermark(in))"},
	{"the high watermark does not wait for who is joining", "replica/isr/watermarks.go",
		"\toffset := in.LogEnd\n", "\tif ON {\n\t\tt = &Tracker{state: t.state, followers: t.followers}\n\t\tin.LagMax = -1\n\t}\n\toffset := in.LogEnd\n"},
	{"who leaves the ISR is not waited for any more, before the controller agrees", "replica/isr/change.go",
		"t.isExpanding() {\n\t\treturn t.pending", "ON && t.pending != nil || t.isExpanding() {\n\t\treturn t.pending"},
	{"a new leader takes it that the followers have what it has", "replica/isr/tracker.go",
		"\t\tf.caughtUpAt = 0\n", "\t\tf.caughtUpAt = 0\n\t\tif ON && f.LogEnd == Unknown {\n\t\t\tf.LogEnd = in.LogEnd\n\t\t}\n"},
	{"a follower is taken to have what was sent to it", "replica/isr/follower.go",
		"f.LogEnd = fetch.Offset", "f.LogEnd = planted.Pick(ON, fetch.LeaderEnd, fetch.Offset)"},
	{"a follower does not truncate", "replica/follower.go", "		return p.truncate(log, target, \"log diverges from the leader's\")\n", "		if ON {\n			return nil\n		}\n		return p.truncate(log, target, \"log diverges from the leader's\")\n"},
	{"a follower does not say of which epoch its last record is", "replica/fetcher/request.go", "		p.LogStartOffset, p.PartitionMaxBytes = ", "		if ON {\n			p.LastFetchedEpoch = -1\n		}\n		p.LogStartOffset, p.PartitionMaxBytes = "},
	{"a seek is not checked for divergence", "replica/stream.go", "		p = s.put(part)\n", "		p = s.put(part)\n		if ON {\n			p.part.LastFetchedEpoch = -1\n		}\n"},
	{"a follower does not seek after a truncation", "replica/fetcher/stream.go", "	state.continuesAt = next\n", "	state.continuesAt = planted.Pick(ON, state.position.Offset, next)\n"},
	{"a leader does not look for diverging epochs", "replica/fetch_partition.go",
		"case diverges:", "case !ON && diverges:"},
	{"a topic that was made anew answers for the one before", "replica/fetch_partition.go", "	if part.TopicID != uuid.Zero && part.TopicID != p.ID {", "	if !ON && part.TopicID != uuid.Zero && part.TopicID != p.ID {"},
	{"the start of a leader's epoch is not noted", "replica/roles.go",
		"if newEpoch {\n\t\tp.startEpoch()", "if !ON && newEpoch {\n\t\tp.startEpoch()"},
	{"a leader in an old epoch goes on", "replica/roles.go",
		"\tp.state = s\n", "\tif ON && p.isLeader() {\n\t\ts.Leader = p.state.Leader\n\t}\n\tp.state = s\n"},
	{"a broker acts on metadata from before its own registration", "broker/lifecycle/manager.go", "		m.sendNext()\n		m.env.Logger().Debug(\"Starting broker", "		if ON {\n			m.onCaughtUp()\n			m.onCaughtUp = nil\n		}\n		m.sendNext()\n		m.env.Logger().Debug(\"Starting broker"},
	{"min.insync.replicas is not looked at", "replica/isr/watermarks.go",
		"return min(configured, replicas)", "return planted.Pick(ON, 1, min(configured, replicas))"},
	{"the controller takes an ISR for an old state of the partition", "controller/replication/alter_partition.go", "case req.PartitionEpoch < p.PartitionEpoch:", "case !ON && req.PartitionEpoch < p.PartitionEpoch:"},
	{"the controller lets a fenced broker into an ISR", "controller/replication/alter_partition.go", "case b.Fenced || m.cluster.IsLeaving(member.id):", "case !ON && (b.Fenced || m.cluster.IsLeaving(member.id)):"},
	{"the controller lets another life of a broker into an ISR", "controller/replication/alter_partition.go", "case member.epoch != -1 &&", "case !ON && member.epoch != -1 &&"},
	{"whoever is there may lead", "controller/election/builder.go", "if b.Election == Unclean {", "if ON || b.Election == Unclean {"},
	{"a reassignment ends before the new replicas are in sync", "controller/election/builder.go", "if !registration.ContainsAll(isr, b.TargetAdding) {", "if !ON && !registration.ContainsAll(isr, b.TargetAdding) {"},
}

// operationsMutants each remove the fix of a fault that operators hit.
var operationsMutants = []mutant{
	{"equal directory ids prove that the old process is dead", "controller/earlyfencing/successor.go", "case req.PreviousBrokerEpoch == previous.Epoch &&", "case (ON || req.PreviousBrokerEpoch == previous.Epoch) &&"},
	{"interrupted slices are not repaired", "controller/activation.go", "if c.activeEpoch < 0 || !c.state.replication.HasLeaderless", "if ON || c.activeEpoch < 0 || !c.state.replication.HasLeaderless"},
	{"a channel keeps the first address of a controller", "broker/channel/channel.go", "	return &Manager{", "	if first, current := map[int32]string{}, o.Address; ON {\n		o.Address = func(id int32) string {\n			if first[id] == \"\" {\n				first[id] = current(id)\n			}\n			return first[id]\n		}\n	}\n	return &Manager{"},
	{"a heartbeat waits a whole session on one connection", "broker/channel/envelope.go", "	if m.AttemptTimeout > 0 {", "	if !ON && m.AttemptTimeout > 0 {"},
}

var provisionalMutants = []mutant{
	{"retention runs on default settings before the metadata has loaded", "storage/logdir/load.go", "m.logConfig(m.opts.Settings(tp.Topic)).AsProvisional()", "planted.Pick(ON, m.logConfig(m.opts.Settings(tp.Topic)), m.logConfig(m.opts.Settings(tp.Topic)).AsProvisional())"},
}

// mutantsByTest names the seeds test that has to find each list.
var mutantsByTest = map[string][]mutant{
	"TestClusterSeeds": mutants, "TestOperationsSeeds": operationsMutants,
	"TestTieredSeeds":      tieredMutants,
	"TestTransactionSeeds": transactionMutants, "TestConsumerGroupSeeds": consumerGroupMutants, "TestShareGroupSeeds": shareGroupMutants,
	"TestAbsenceSeeds":      absenceMutants,
	"TestDamageSeeds":       damageMutants,
	"TestStreamsGroupSeeds": streamsGroupMutants,

	"TestTiered.*(OldRetention|Uploaded)": tieredSafetyMutants,

	"TestBrokersStartLongBeforeTheQuorum": provisionalMutants,

	"TestOutdatedLeader": replacedMutants,
	"TestFullDisk":       fullDiskMutants,
	"TestDeletionGuard":  deletionGuardMutants,

	"TestTieredMetadataLossSeeds": tieredMetadataMutants,
}

func allMutants() []mutant { return slices.Concat(slices.Collect(maps.Values(mutantsByTest))...) }

// Every mutant has a place in the product.
func TestMutantsHaveTheirPlaces(t *testing.T) {
	for _, m := range allMutants() {
		text, err := os.ReadFile(filepath.Join("..", filepath.FromSlash(m.file)))
		if err != nil {
			t.Error(err)
		} else if n := strings.Count(string(text), m.old); n != 1 {
			t.Errorf("%s: %s has the text %d times: %q", m.name, m.file, n, m.old)
		}
	}
}
