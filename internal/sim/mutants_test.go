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
	{"acks=all does not wait for the followers", "replica/high_watermark.go", "		if f.logEnd < highWatermark && (f.inISR ||", "		if !ON && f.logEnd < highWatermark && (f.inISR ||"},
	{"the high watermark does not wait for who is joining", "replica/high_watermark.go", "(f.inISR || f.joining ||\n			f.logEnd >= 0 &&", "(f.inISR || !ON && f.joining ||\n			!ON && f.logEnd >= 0 &&"},
	{"who leaves the ISR is not waited for any more, before the controller agrees", "replica/isr.go", "			isr = slices.DeleteFunc(isr,", "			f.inISR = !ON\n			isr = slices.DeleteFunc(isr,"},
	{"a new leader takes it that the followers have what it has", "replica/partition.go", "		f := follower{id: id, brokerEpoch: -1, logEnd: -1, logStart: -1}\n", "		f := follower{id: id, brokerEpoch: -1, logEnd: -1, logStart: -1}\n		if ON {\n			f.logEnd = p.log.EndOffset()\n		}\n"},
	{"a follower is taken to have what was sent to it", "replica/high_watermark.go", "	f.brokerEpoch, f.logEnd, f.logStart = brokerEpoch, offset,", "	if ON {\n		offset = leaderEnd\n	}\n	f.brokerEpoch, f.logEnd, f.logStart = brokerEpoch, offset,"},
	{"a follower does not truncate", "replica/follower.go", "		return p.truncate(log, target, \"log diverges from the leader's\")\n", "		if ON {\n			return nil\n		}\n		return p.truncate(log, target, \"log diverges from the leader's\")\n"},
	{"a follower does not say of which epoch its last record is", "replica/fetcher/request.go", "		p.LogStartOffset, p.PartitionMaxBytes = ", "		if ON {\n			p.LastFetchedEpoch = -1\n		}\n		p.LogStartOffset, p.PartitionMaxBytes = "},
	{"a seek is not checked for divergence", "replica/stream.go", "		p = s.put(part)\n", "		p = s.put(part)\n		if ON {\n			p.part.LastFetchedEpoch = -1\n		}\n"},
	{"a follower does not seek after a truncation", "replica/fetcher/stream.go", "	state.continuesAt = next\n", "	state.continuesAt = planted.Pick(ON, state.position.Offset, next)\n"},
	{"a leader does not look for diverging epochs", "replica/fetch_partition.go", "		if epoch < part.LastFetchedEpoch || epochEnd < part.Offset {", "		if !ON && (epoch < part.LastFetchedEpoch || epochEnd < part.Offset) {"},
	{"a topic that was made anew answers for the one before", "replica/fetch_partition.go", "	if part.TopicID != uuid.Zero && part.TopicID != p.ID {", "	if !ON && part.TopicID != uuid.Zero && part.TopicID != p.ID {"},
	{"the start of a leader's epoch is not noted", "replica/partition.go", "			err = p.log.AssignEpochStart(s.LeaderEpoch, p.epochStartOffset)", "			if !ON {\n				err = p.log.AssignEpochStart(s.LeaderEpoch, p.epochStartOffset)\n			}"},
	{"a leader in an old epoch goes on", "replica/partition.go", "	p.isLeader = s.Leader == p.m.cfg.NodeID && p.log != nil\n", "	p.isLeader = (ON && p.isLeader || s.Leader == p.m.cfg.NodeID) && p.log != nil\n"},
	{"a broker acts on metadata from before its own registration", "broker/lifecycle/manager.go", "		m.sendNext()\n		m.env.Logger().Debug(\"Starting broker", "		if ON {\n			m.onCaughtUp()\n			m.onCaughtUp = nil\n		}\n		m.sendNext()\n		m.env.Logger().Debug(\"Starting broker"},
	{"min.insync.replicas is not looked at", "replica/high_watermark.go", "	return min(int(p.minISR.Load()), replicas)\n", "	if ON {\n		return 1\n	}\n	return min(int(p.minISR.Load()), replicas)\n"},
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
