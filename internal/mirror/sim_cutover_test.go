package mirror_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

func (r *mirrorRun) plan(c mirrorapi.Cutover) mirrorapi.Comparison {
	r.T.Helper()
	c.Mirror = MirrorName
	comparison, err := askMirror[mirrorapi.Comparison](r, protocol.MirrorPlan, c)
	r.Must(err)
	return comparison
}

// expectFindings requires exactly these findings, each given by a part of its text. "!" starts one that blocks.
func (r *mirrorRun) expectFindings(c mirrorapi.Cutover, want ...string) {
	r.T.Helper()
	got := r.plan(c).Findings
	r.Expect(slices.EqualFunc(got, want, func(f mirrorapi.Finding, text string) bool {
		text, blocks := strings.CutPrefix(text, "!")
		return f.Blocks == blocks && strings.Contains(f.String(), text)
	}), "the plan has %+v, want %q", got, want)
}

// staysRefused requires that attempts at a promotion are refused for longer than any grace period.
func (r *mirrorRun) staysRefused(p mirrorapi.Promotion, text string) {
	r.T.Helper()
	for range 3 {
		r.RunFor(6 * time.Second)
		_, err := r.attempt(p)
		r.Refused(err, text)
	}
}

func (r *mirrorRun) applyRetention(topics ...string) []mirrorapi.TopicRetention {
	r.T.Helper()
	results, err := askMirror[[]mirrorapi.TopicRetention](r, protocol.MirrorApplyRetention, mirrorapi.Retention{Mirror: MirrorName, Topics: topics})
	r.Must(err)
	return results
}

func (r *mirrorRun) problems() string {
	mirrors, err := askMirror[[]mirrorapi.Mirror](r, protocol.MirrorDescribe, mirrorapi.Name{Mirror: MirrorName})
	r.Must(err)
	return strings.Join(mirrors[0].Problems, "\n")
}

var onlyT = []string{"t"}

func TestPromotionAfterARehearsal(t *testing.T) {
	for name, test := range map[string]func(r *mirrorRun){
		"the topic is deleted": func(r *mirrorRun) {
			r.DeleteTopic(r.Dst, "t")
		},
		"the topic is forgotten": func(r *mirrorRun) {
			r.Produce(r.Src, "t", "d=1")
			r.staysRefused(mirrorapi.Promotion{}, "the source has 1 offset that the promoted topic t lacks")
			r.DeleteTopic(r.Dst, "t")
		},
		"a consumer has created the topic again": func(r *mirrorRun) {
			r.Must(r.do(protocol.MirrorPause))
			r.DeleteTopic(r.Dst, "t")
			r.Must(errors.Join(r.Dst.CreateTopic("t", 1, 1), r.do(protocol.MirrorResume)))
			r.staysRefused(mirrorapi.Promotion{}, "topic t exists in both clusters")
			r.DeleteTopic(r.Dst, "t")
		},
		"the source has re-created the topic": func(r *mirrorRun) {
			r.DeleteTopic(r.Src, "t")
			r.Must(r.Src.CreateTopic("t", 1, 1))
			r.Produce(r.Src, "t", "x=1", "y=1")
			r.Commit(r.Src, "g", "t", 2, 0)
			r.staysRefused(mirrorapi.Promotion{}, "has re-created topic t")
			r.Expect(strings.Contains(r.problems(), "has re-created topic t"), "the problems are %q", r.problems())
			r.DeleteTopic(r.Dst, "t")
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newMirroredTopic(t, nil)
			r.Commit(r.Src, "g", "t", 2, 0)
			r.promote(mirrorapi.Promotion{Topics: onlyT})
			r.Commit(r.Dst, "g", "t", 3, r.partition("t", 0).LeaderEpoch)
			test(r)
			r.promote(mirrorapi.Promotion{})
			r.Must(r.sameRecords("t"))
			r.ExpectOffset("g", "t", 2)
		})
	}
}

func TestPromotionAfterAForgottenRehearsalUnderLoad(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.promote(mirrorapi.Promotion{Topics: onlyT, QuietMs: time.Hour.Milliseconds(), Accept: []mirrorapi.Kind{mirrorapi.KindProducers}})
	r.Produce(r.Src, "t", "d=1")
	r.staysRefused(mirrorapi.Promotion{}, "the source has 1 offset that the promoted topic t lacks")
	r.DeleteTopic(r.Dst, "t")
	r.promote(mirrorapi.Promotion{})
	r.Must(r.sameRecords("t"))
}

func TestPromotionOfAPromotedMirrorNamesADeletedTopic(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.promote(mirrorapi.Promotion{})
	r.cutLink()
	r.Expect(len(r.plan(mirrorapi.Cutover{Force: true}).Findings) == 0, "a promoted mirror has findings")
	r.HealAll()
	r.Src.Kill(r.Src.Broker(1))
	r.promote(mirrorapi.Promotion{}) // a script repeats it after the source was shut down
	r.DeleteTopic(r.Dst, "t")
	r.staysRefused(mirrorapi.Promotion{}, "topic t was deleted at the destination")
	r.promote(mirrorapi.Promotion{Accept: []mirrorapi.Kind{mirrorapi.KindTopics}})
}

func TestPromotionOfASecondWaveWithTheSameGroup(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.Must(r.Src.CreateTopic("t2", 1, 1))
	r.Commit(r.Src, "g", "t", 1, 0)
	r.Commit(r.Src, "g", "t2", 0, 0)
	r.promote(mirrorapi.Promotion{Topics: []string{"t2"}})
	r.RunFor(10 * time.Second)
	r.join(r.Dst, "g", 40*time.Second)
	r.Commit(r.Src, "g", "t", 3, 0)
	r.Must(r.DeleteRecords(r.Src, "t", 2))
	r.staysRefused(mirrorapi.Promotion{Topics: onlyT}, "is at offset 1 of t-0 at the destination, and at 3 at the source")
	r.expectFindings(mirrorapi.Cutover{Topics: onlyT}, "!stop its consumers there for a moment", "has recently committed")
	r.promote(mirrorapi.Promotion{})
	r.ExpectOffset("g", "t", 3)
}

func TestPromotionOfARewoundGroupAfterASmokeTest(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		r := newMirroredTopic(t, nil)
		r.Commit(r.Src, "g", "t", 3, 0)
		r.RunFor(15 * time.Second)
		r.join(r.Dst, "g", 6*time.Second)
		r.Commit(r.Src, "g", "t", 1, 0)
		if restarts { // the coordinator no longer knows that the offset is a copy
			r.Restart(r.Dst, r.Dst.Broker(1))
			r.staysRefused(mirrorapi.Promotion{}, "--reset-offsets --execute --group g --topic t:0 --to-offset 1")
			r.Commit(r.Dst, "g", "t", 1, -1)
		}
		r.promote(mirrorapi.Promotion{})
		r.ExpectOffset("g", "t", 1)
	}
}

func TestPromotionOfARewoundGroupAfterASmokeTestThatCommits(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.Commit(r.Src, "g", "t", 2, 0)
	r.RunFor(15 * time.Second)
	r.Commit(r.Dst, "g", "t", 3, r.partition("t", 0).LeaderEpoch)
	r.expectFindings(mirrorapi.Cutover{}, "have read on at the destination")
	r.Commit(r.Src, "g", "t", 1, 0)
	r.staysRefused(mirrorapi.Promotion{}, "so it would skip records")
	r.Commit(r.Dst, "g", "t", 1, -1)
	r.promote(mirrorapi.Promotion{})
	r.ExpectOffset("g", "t", 1)
}

func TestPromotionAfterACoordinatorHasMissedTheEndOfARehearsal(t *testing.T) {
	r := newMirrorRun(t, 1, OneNode(), Layout{Controllers: 1, Brokers: 2, Settings: []string{"default.replication.factor=1", "offsets.topic.replication.factor=1"}})
	r.Must(r.Src.CreateTopic("t", 1, 1))
	r.Produce(r.Src, "t", "a=1", "b=1", "c=1")
	groups := []string{"g0", "g1", "g2", "g3"} // some for each broker
	for _, group := range groups {
		r.Commit(r.Src, group, "t", 1, 0)
	}
	r.Must(r.create(r.spec("t")))
	r.promote(mirrorapi.Promotion{Topics: onlyT})
	for _, group := range groups {
		r.Commit(r.Dst, group, "t", 3, r.partition("t", 0).LeaderEpoch)
	}
	r.Must(r.Dst.Shutdown(r.Dst.Broker(2)))
	r.DeleteTopic(r.Dst, "t")
	r.RunFor(15 * time.Second)
	r.Dst.Restart(r.Dst.Broker(2))
	r.promote(mirrorapi.Promotion{})
	for _, group := range groups {
		r.ExpectOffset(group, "t", 1)
	}
}

func TestMirrorLeavesOutTheOffsetsOfAnEarlierTopicAtTheSource(t *testing.T) {
	r := newMirrorRun(t, 1, Layout{Controllers: 1, Brokers: 2, Settings: []string{"offsets.topic.replication.factor=1"}}, OneNode())
	r.Must(r.Src.CreateTopic("t", 1, 1))
	r.Produce(r.Src, "t", "a=1", "b=1")
	groups := []string{"g0", "g1", "g2", "g3"} // some for each broker
	for _, group := range groups {
		r.Commit(r.Src, group, "t", 2, 0)
	}
	r.Must(r.Src.Shutdown(r.Src.Broker(2)))
	r.DeleteTopic(r.Src, "t")
	r.RunFor(5 * time.Second)
	r.Must(r.Src.CreateTopic("t", 1, 1))
	r.Src.Restart(r.Src.Broker(2))
	r.Produce(r.Src, "t", "a=2", "b=2", "c=2")
	r.RunFor(10 * time.Second)
	r.Must(r.create(r.spec("t")))
	r.promote(mirrorapi.Promotion{})
	for _, group := range groups {
		r.ExpectOffset(group, "t", -1)
	}
}

func TestPromotionAwaitsAGroupThatTheSourceHides(t *testing.T) {
	r := newMirroredTopic(t, openAuthorizer)
	r.hideGroups()
	r.Commit(r.Src, "g", "t", 1, 0)
	r.RunFor(15 * time.Second)
	r.grant(r.Src, denyDescribe("g")...)
	r.grant(r.Src, denyDescribe("local")...)
	r.Commit(r.Src, "g", "t", 3, 0)
	r.Commit(r.Dst, "local", "t", 2, r.partition("t", 0).LeaderEpoch)
	r.staysRefused(mirrorapi.Promotion{}, "grant Describe on it")
	r.Expect(strings.Contains(r.problems(), `group "g"`) && !strings.Contains(r.problems(), "local"), "the problems are %q", r.problems())
	r.Must(r.alterMirror(mirrorapi.Spec{Throttle: new(int64(1 << 30))}))
	r.Restart(r.Dst, r.Dst.Broker(1))
	r.staysRefused(mirrorapi.Promotion{}, "grant Describe on it")
	r.revoke(r.Src, denyDescribe("g")...)
	r.promote(mirrorapi.Promotion{})
	r.ExpectOffset("g", "t", 3)
}

// The hidden group has no offset for the promoted topic at the destination, so other signs must show that it is the source's.
func TestPromotionAwaitsAHiddenGroupWhoseCopyWasDeleted(t *testing.T) {
	restart := func(r *mirrorRun) { r.Restart(r.Dst, r.Dst.Broker(1)) }
	for name, c := range map[string]struct {
		topics    []string
		meanwhile func(*mirrorRun)
	}{
		"it reads another topic":      {[]string{"t", "t2"}, func(r *mirrorRun) { r.join(r.Dst, "g", 6*time.Second); restart(r) }},
		"it has never had a member":   {onlyT, restart},
		"its coordinator remembers":   {onlyT, func(r *mirrorRun) { r.join(r.Dst, "g", 6*time.Second) }},
		"it has expired, and is gone": {onlyT, func(r *mirrorRun) { r.RunFor(11 * time.Minute) }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newMirroredTopic(t, openAuthorizer)
			r.hideGroups()
			r.Must(r.Src.CreateTopic("t2", 1, 1))
			for _, topic := range c.topics {
				r.Commit(r.Src, "g", topic, 0, 0)
			}
			r.RunFor(20 * time.Second)
			r.promote(mirrorapi.Promotion{Topics: onlyT})
			r.grant(r.Src, denyDescribe("g")...)
			r.DeleteTopic(r.Dst, "t")
			r.RunFor(15 * time.Second)
			c.meanwhile(r)
			r.staysRefused(mirrorapi.Promotion{Topics: onlyT}, "grant Describe on it")
			r.revoke(r.Src, denyDescribe("g")...)
			r.promote(mirrorapi.Promotion{})
			r.ExpectOffset("g", "t", 0)
		})
	}
}

func TestPromotionOnlyWarnsOfALocalGroupThatTheSourceRefuses(t *testing.T) {
	r := newMirroredTopic(t, openAuthorizer)
	r.hideGroups()
	r.grant(r.Src, denyDescribe("console")...)
	r.join(r.Dst, "console", 6*time.Second)
	r.RunFor(15 * time.Second)
	done := r.promote(mirrorapi.Promotion{})
	r.Expect(slices.ContainsFunc(done.Findings, func(f mirrorapi.Finding) bool { return f.Group == "console" && !f.Blocks }), "the findings are %v", done.Findings)
}

func TestPromotionAwaitsASourceBelowItsMinISR(t *testing.T) {
	for _, accepts := range []bool{false, true} {
		r := newMirrorRun(t, 1, Layout{Controllers: 1, Brokers: 2}, OneNode())
		_, err := r.Src.Request(r.Src.Broker(1), CreateOn("t", []int32{1, 2}), 7)
		r.Must(err)
		r.Must(r.SetTopicConfig(r.Src, "t", "min.insync.replicas", "2"))
		r.Produce(r.Src, "t", "a=1")
		r.Must(r.create(r.spec("t")))
		r.Must(r.Src.Shutdown(r.Src.Broker(2)))
		r.RunFor(10 * time.Second)
		r.expectFindings(mirrorapi.Cutover{}, "replication factor 1", "it has committed all its records")
		r.produceUncommitted("t")
		r.staysRefused(mirrorapi.Promotion{Accept: []mirrorapi.Kind{mirrorapi.KindRecords, mirrorapi.KindProducers}}, "[min-isr] t-0 has 1 in-sync replicas")
		if accepts {
			progress := r.promote(mirrorapi.Promotion{Accept: []mirrorapi.Kind{mirrorapi.KindMinISR}})
			r.Expect(progress.Forced && progress.Findings[0].Blocks && progress.Partitions[0].End == 1, "the promotion reports %+v", progress)
			continue
		}
		r.Src.Restart(r.Src.Broker(2))
		r.Expect(r.promote(mirrorapi.Promotion{}).Partitions[0].End == 2, "the acknowledged record is missing")
	}
}

func TestFailoverDeletesNoRecord(t *testing.T) {
	r := newMirroredTopic(t, nil, "retention.ms=20000")
	r.cutLink()
	r.RunFor(time.Minute)
	r.expectFindings(mirrorapi.Cutover{Force: true}, "t-0 ends at offset 3, and may lack the records of the last", "group offsets were last copied",
		"retention.ms=20000, and would delete up to 3 expired offsets")
	notes := r.promote(mirrorapi.Promotion{Force: true}).Notes
	r.RunFor(10 * time.Second)
	r.Expect(len(r.records(r.Dst)) == 3 && strings.Contains(notes[0], "apply-retention") && strings.Contains(r.problems(), "apply-retention"),
		"the topic has %q, and the notes are %q", r.records(r.Dst), notes)
	applied := r.applyRetention()
	r.RunFor(10 * time.Second)
	r.Expect(len(r.records(r.Dst)) == 0 && applied[0].Deletes == "up to 3 expired offsets", "the topic has %q after %+v", r.records(r.Dst), applied)
	r.Expect(len(r.applyRetention()) == 0 && r.problems() == "", "the retention is still pending")
}

func TestPromotionAnnouncesWhatTheRetentionDeletes(t *testing.T) {
	r := newMirroredTopic(t, []string{"log.retention.check.interval.ms=3600000", "log.initial.task.delay.ms=3600000"}, "retention.ms=20000")
	r.expectFindings(mirrorapi.Cutover{})
	r.RunFor(time.Minute)
	progress, _ := r.attempt(mirrorapi.Promotion{Announce: true})
	r.Expect(progress.IsAnnouncement && strings.Contains(progress.Findings[0].Text, "deletes up to 3 expired offsets"), "the attempt reports %+v", progress)
	r.Expect(r.partition("t", 0).State == mirrorapi.Copying, "the topic is sealed before the announcement")
	r.promote(mirrorapi.Promotion{})
}

func TestMirrorCopiesTheSettingsOfTopicsAndGroups(t *testing.T) {
	r := newMirroredTopic(t, []string{"log.message.timestamp.after.max.ms=5000", "group.share.max.delivery.count.limit=20"},
		"segment.bytes=2000000", "flush.messages=1", "min.insync.replicas=2", "local.retention.ms=1000")
	expectSettings := func(kind int8, name string, want map[string]string) {
		t.Helper()
		r.RunFor(40 * time.Second)
		for _, key := range slices.Sorted(maps.Keys(want)) {
			got := r.Dst.NewestImage().Configs.Get(kind, name)[key]
			r.Expect(got == want[key], "%s has %s=%s, want %s", name, key, got, want[key])
		}
	}
	r.AlterConfig(r.Src, image.ResourceGroup, "g", "share.isolation.level", "read_committed")
	r.AlterConfig(r.Src, image.ResourceGroup, "g", "share.auto.offset.reset", "earliest")
	r.AlterConfig(r.Src, image.ResourceGroup, "strict", "share.delivery.count.limit", "20") // above the destination's limit
	expectSettings(image.ResourceTopic, "t", map[string]string{"segment.bytes": "2000000", "flush.messages": "1", "min.insync.replicas": "2", "segment.ms": ""})
	expectSettings(image.ResourceGroup, "g", map[string]string{"share.isolation.level": "read_committed", "share.auto.offset.reset": "earliest"})

	r.AlterConfig(r.Dst, image.ResourceTopic, "t", "segment.bytes", "3000000")
	r.AlterConfig(r.Src, image.ResourceTopic, "t", "segment.bytes", "4000000")
	r.AlterConfig(r.Src, image.ResourceTopic, "t", "flush.messages", "")
	r.AlterConfig(r.Src, image.ResourceTopic, "t", "min.insync.replicas", "1")
	r.AlterConfig(r.Src, image.ResourceGroup, "g", "share.auto.offset.reset", "")
	expectSettings(image.ResourceTopic, "t", map[string]string{"segment.bytes": "3000000", "flush.messages": "", "min.insync.replicas": "1"})
	expectSettings(image.ResourceGroup, "g", map[string]string{"share.isolation.level": "read_committed", "share.auto.offset.reset": ""})
	r.expectFindings(mirrorapi.Cutover{}, "sets local.retention.ms=1000", "--topic t --add-config segment.bytes=4000000",
		"inherits message.timestamp.after.max.ms=5000", "group strict sets share.delivery.count.limit=20")

	r.AlterConfig(r.Src, image.ResourceGroup, "g", "share.isolation.level", "read_uncommitted")
	r.promote(mirrorapi.Promotion{})
	expectSettings(image.ResourceGroup, "g", map[string]string{"share.isolation.level": "read_uncommitted"})
}

func TestMirrorCopiesTheStartOffsetsOfShareGroups(t *testing.T) {
	shareTopic := []string{"share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1", "share.coordinator.state.topic.num.partitions=1"}
	r := newMirrorRun(t, 1, OneNode(shareTopic...), OneNode(shareTopic...))
	r.Must(r.Src.CreateTopic("t", 1, 1))
	r.Produce(r.Src, "t", "a=1", "b=1", "c=1")
	r.Must(r.create(r.spec("t")))
	for _, start := range []int64{2, 1} {
		r.Await(func() error {
			m, err := GroupCoordinator(r.Src, "s")
			if err != nil {
				return err
			}
			resp, err := r.Src.Request(m, &protocol.AlterShareGroupOffsetsRequest{GroupId: "s", Topics: []protocol.AlterShareGroupOffsetsRequestTopic{
				{TopicName: "t", Partitions: []protocol.AlterShareGroupOffsetsRequestPartition{{StartOffset: start}}},
			}}, 0)
			if err != nil {
				return err
			}
			return kerr.FromCode(resp.(*protocol.AlterShareGroupOffsetsResponse).ErrorCode)
		})
		r.RunFor(20 * time.Second)
		groups := r.plan(mirrorapi.Cutover{}).Groups
		r.Expect(len(groups) == 1 && groups[0].IsShare && groups[0].Offsets[0].Destination == start, "the groups are %+v, want offset %d", groups, start)
	}
	r.promote(mirrorapi.Promotion{})
}

func TestPromotionRightAfterCreate(t *testing.T) {
	r := newMirrorRun(t, 1, OneNode(), OneNode())
	r.Must(r.Src.CreateTopic("t", 1, 1))
	r.Produce(r.Src, "t", "a=1")
	r.Must(r.create(r.spec("t.*")))
	progress, err := askMirror[mirrorapi.Progress](r, protocol.MirrorPromote, mirrorapi.Promotion{Mirror: MirrorName, Topics: onlyT})
	r.Expect(err == nil && !progress.Done, "the first attempt got %+v, %v", progress, err)
	r.promote(mirrorapi.Promotion{Topics: onlyT})
	r.Must(r.sameRecords("t"))
	for _, name := range []string{"other", "typo"} {
		_, err = askMirror[mirrorapi.Progress](r, protocol.MirrorPromote, mirrorapi.Promotion{Mirror: MirrorName, Topics: []string{name}})
		r.Refused(err, "has no topic")
	}
}

func TestMirrorCanBeAlteredBesideAnUnrelatedTopic(t *testing.T) {
	r := newMirroredTopic(t, nil)
	for _, name := range []string{"t2", "u"} {
		r.Must(errors.Join(r.Dst.CreateTopic(name, 1, 1), r.Src.CreateTopic(name, 1, 1)))
	}
	r.RunFor(time.Second)
	r.Must(r.alterMirror(mirrorapi.Spec{Throttle: new(int64(1 << 20))}))
	r.Refused(r.alterMirror(mirrorapi.Spec{Topics: new(".*")}), "topic u exists here")
}

func TestMirrorReportsTheAgeOfItsOffsets(t *testing.T) {
	r := newMirroredTopic(t, nil)
	const groups = 4200 // more than the passes that run at once
	for i := range groups {
		r.Commit(r.Src, fmt.Sprint("g", i), "t", 2, 0)
	}
	r.RunFor(15 * time.Second)
	age := func() time.Duration { return r.Dst.Broker(1).Node.Mirrors().Lags()[0].OffsetsAge }
	copied := slices.DeleteFunc(r.plan(mirrorapi.Cutover{}).Groups, func(g mirrorapi.Group) bool { return g.Offsets[0].Destination != 2 })
	r.Expect(len(copied) == groups && age() < 7*time.Second, "%d groups are copied, %v ago", len(copied), age())
	r.cutLink()
	r.RunFor(time.Minute)
	r.Expect(age() > 59*time.Second, "the offsets are %v old", age())
}

func TestPromotionSetsWhatWouldHarmAStandby(t *testing.T) {
	const unclean = "unclean.leader.election.enable"
	for force, want := range map[bool]string{false: "true", true: ""} {
		r := newMirroredTopic(t, nil, unclean+"=false", "preallocate=true")
		r.Expect(r.Setting("t", unclean) == "false", "the safe value is not copied")
		r.AlterConfig(r.Src, image.ResourceTopic, "t", unclean, "true")
		r.RunFor(15 * time.Second)
		r.Expect(r.Setting("t", unclean)+r.Setting("t", "preallocate") == "", "a standby has a risky setting")
		r.expectFindings(mirrorapi.Cutover{})
		r.promote(mirrorapi.Promotion{Force: force})
		r.Expect(r.Setting("t", unclean) == want && r.Setting("t", "preallocate") == want, "with force=%v, the settings are not %q", force, want)
	}
}

func TestMirrorCopiesOnBelowItsOwnMinISR(t *testing.T) {
	r := newMirrorRun(t, 1, OneNode(), Layout{Controllers: 1, Brokers: 2, Settings: []string{"default.replication.factor=2", "offsets.topic.replication.factor=1"}})
	r.Must(r.Src.CreateTopic("t", 1, 1, "min.insync.replicas=2"))
	r.Produce(r.Src, "t", "a=1")
	r.Must(r.create(r.spec("t")))
	r.awaitSame("t")
	r.Must(r.Dst.Shutdown(r.Dst.Broker(2)))
	const batches = 8 // more bytes than a leader appends before it waits for its followers
	for range batches {
		r.Produce(r.Src, "t", "a="+strings.Repeat("x", 900_000))
	}
	r.Await(func() error {
		if p := r.partition("t", 0); p.End != 1+batches || p.HighWatermark > 1 || !strings.Contains(p.Cause, "min.insync.replicas") {
			return fmt.Errorf("the partition is %+v", p)
		}
		return nil
	})
	r.Dst.Restart(r.Dst.Broker(2))
	r.Expect(r.promote(mirrorapi.Promotion{}).Partitions[0].HighWatermark == 1+batches, "records are missing")
}

func TestFailoverNamesATopicBelowItsMinISR(t *testing.T) {
	r := newMirrorRun(t, 1, OneNode(), Layout{Controllers: 1, Brokers: 2, Settings: []string{"default.replication.factor=2", "offsets.topic.replication.factor=1"}})
	r.Must(errors.Join(r.Src.CreateTopic("t", 1, 1, "min.insync.replicas=2"), r.Src.CreateTopic("t2", 1, 1, "min.insync.replicas=1")))
	r.Must(r.create(r.spec("t.*")))
	r.awaitSame("t", "t2")
	r.Must(r.Dst.Shutdown(r.Dst.Broker(2)))
	notes := strings.Join(r.promote(mirrorapi.Promotion{Force: true}).Notes, "\n")
	r.Expect(strings.Contains(notes, `["t"] have fewer in-sync replicas`), "the notes are %q", notes)
}
