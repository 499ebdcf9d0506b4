package cutover

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// State says what the destination has of a topic.
type State int8

// The states of a topic.
const (
	Absent     State = iota // the destination has no topic of that name
	Deleted                 // it was promoted, and has been deleted at the destination since
	Unrelated               // the destination's topic of that name is not this mirror's
	Copying                 // it is read-only, and may be sealed
	Promoted                // it was complete at its promotion
	FailedOver              // an operator has accepted that it lacks records
)

// Topic is a topic that the mirror has, or that its patterns select at the source.
type Topic struct {
	Name  string
	State State
	// Problem is why the mirror cannot create the topic, or cannot follow its partitions and settings.
	Problem string
	// Lost is why the source no longer shows the topic that was copied. IsRecreated is set if it has another of that name.
	// IsUnread is set if it has responded with an error instead, so it may still have the topic.
	Lost                  string
	IsRecreated, IsUnread bool
	// IsEmptyAtSource is set if the re-created topic has never had a record.
	IsEmptyAtSource bool
	// WantedReplicas is the count at the source, or the destination's default if that is higher. Both numbers are those
	// of the partition that lacks the most replicas.
	Replicas, WantedReplicas int

	Destination []mirrorapi.Partition
	Source      []SourcePartition // empty if the source was not read
	// MinISR is the source's min.insync.replicas. A partition with fewer replicas needs only those.
	MinISR int
	// LeftBehind counts the offsets that the source has beyond those of a promoted topic.
	LeftBehind int64

	// Retention holds the source's retention settings, unless the topic has them already.
	Retention map[string]string
	Settings  []Setting
}

// SourcePartition is a partition at the source. An offset that is unknown is -1.
type SourcePartition struct {
	Start, HighWatermark, End int64
	// ShrunkISR is the size of the ISR if a replica is outside it, and otherwise 0.
	ShrunkISR int
	// Replicas is 0 if it is unknown.
	Replicas int
	// Unread is why HighWatermark is unknown. If only End is, the source refuses to reveal it.
	Unread string
}

func (t *Topic) isWritable() bool { return t.State == Promoted || t.State == FailedOver }

// mustMatch reports whether a difference in a topic blocks. A rehearsal under load has to accept missing records, so
// that excuses nothing until the whole mirror is promoted.
func (c *comparison) mustMatch(t *Topic) bool { return t.State != FailedOver || !c.IsClosed }

// accepting says how to accept a finding about a promoted topic. --accept would also cover the topics that are still copied.
func (c *comparison) accepting(kind mirrorapi.Kind) string {
	if c.isCopying() {
		return "promote the other topics with --topic before you use --accept " + string(kind)
	}
	return "use --accept " + string(kind)
}

// orGiveUp introduces a remedy that deletes records which the source may lack.
const orGiveUp = ", or, if nobody needs the destination's records, "

func (c *comparison) compareTopic(t *Topic) {
	about := c.about(mirrorapi.KindTopics, t.Name, "")
	exclude := "leave it out with " + c.command("alter") + " --exclude"
	copyAgain := "delete it at the destination with ottla topics --delete --topic " + t.Name + " to have it copied again"
	if c.IsClosed {
		exclude, copyAgain = "go on without it with --accept topics", "delete it at the destination, and copy it with ottla mirror create"
	}
	switch {
	case t.State == Copying:
		c.compareCopy(t, copyAgain)
	case t.isWritable():
		c.comparePromoted(t, copyAgain, exclude)
	case t.State == Unrelated:
		// Once the mirror is closed, clients of the destination and other mirrors create such topics.
		about.add(!c.IsClosed, exclude+orGiveUp+copyAgain, "topic %s exists in both clusters, and is not part of the mirror", t.Name)
	case c.IsClosed && t.State == Deleted:
		about.block("copy it with ottla mirror create, or "+exclude, "topic %s was deleted at the destination after its promotion", t.Name)
	case c.IsClosed:
		about.block("copy it with ottla mirror create, or "+exclude, "only the source has topic %s, and the promoted mirror takes no new topics", t.Name)
	case t.Problem != "":
		about.block("remove the cause, or "+exclude, "topic %s cannot be copied: %s", t.Name, t.Problem)
	default:
		about.block("wait until "+c.command("describe")+" shows it, or "+exclude, "topic %s is not copied yet", t.Name)
	}
	c.compareStorage(t, copyAgain)
	c.compareRetention(t)
}

// compareStorage checks where the destination keeps the records that it has copied.
func (c *comparison) compareStorage(t *Topic, copyAgain string) {
	remedy := "repair the remote store"
	if t.State == Copying && t.Lost == "" && c.Purpose != FailingOver {
		remedy += "; if the topic's objects are lost, " + copyAgain
	}
	for _, p := range t.Destination {
		if p.TierError != "" {
			c.about(mirrorapi.KindRecords, t.Name, "").add(t.State == Copying, remedy, "the destination cannot read the tiered records of %s: %s", p.Name(), p.TierError)
		}
	}
	if t.State == Copying && t.Replicas < t.WantedReplicas {
		c.about(mirrorapi.KindTopics, t.Name, "").warn(
			fmt.Sprintf("with enough brokers, run ottla rebalance --topic %s --replication-factor %d --execute", t.Name, t.WantedReplicas),
			"topic %s has replication factor %d at the destination, instead of %d", t.Name, t.Replicas, t.WantedReplicas)
	}
}

func (c *comparison) compareCopy(t *Topic, copyAgain string) {
	about := c.about(mirrorapi.KindTopics, t.Name, "")
	keep := "keep it as it is with " + c.command("failover") + " --topic " + t.Name
	switch {
	case t.Lost != "" && !t.IsRecreated:
		about.block(keep+"; the destination may have the only copy", "%s", t.Lost)
		return
	case t.Lost != "":
		about.block(keep+orGiveUp+copyAgain, "%s", t.Lost)
		return
	case t.Problem != "":
		about.block("remove the cause, or "+keep, "%s", t.Problem)
	case len(t.Source) > len(t.Destination):
		about.block("wait until "+c.command("describe")+" shows them", "topic %s has %d partitions at the source, and %d at the destination",
			t.Name, len(t.Source), len(t.Destination))
	}
	for i, p := range t.Destination {
		switch {
		case p.State == mirrorapi.Stopped:
			about.block(keep+orGiveUp+copyAgain, "%s has stopped: %s", p.Name(), p.Cause)
		case c.Purpose == FailingOver:
			c.predictFailover(p)
		case c.Unread != "":
		case i >= len(t.Source):
			about.block(keep, "the source does not list %s", p.Name())
		default:
			c.compareRecords(p, t.Source[i])
			c.compareUncommitted(t, p, t.Source[i])
		}
	}
}

func (c *comparison) compareRecords(p mirrorapi.Partition, at SourcePartition) {
	records, producers := c.about(mirrorapi.KindRecords, p.Topic, ""), c.about(mirrorapi.KindProducers, p.Topic, "")
	watch, stop := "watch it with "+c.command("describe"), "stop the source's producers"
	behind := fmt.Sprintf("%s is %s behind", p.Name(), plural.Count(at.HighWatermark-p.HighWatermark, "offset"))
	producer := "a producer without an id"
	if p.LastProducer >= 0 {
		producer = fmt.Sprint("producer ", p.LastProducer)
	}
	switch {
	case p.State != mirrorapi.Copying:
		records.block(watch, "%s is %s", p.Name(), strings.TrimSuffix(p.State+": "+p.Cause, ": "))
	case at.HighWatermark < 0:
		records.block("repair the source", "the end of %s at the source is unknown: %s", p.Name(), at.Unread)
	case p.HighWatermark < at.HighWatermark && p.Cause != "":
		records.block("remove that limit, or wait and "+watch, "%s: %s", behind, p.Cause)
	case p.HighWatermark < at.HighWatermark && p.End >= at.HighWatermark:
		records.block(watch, "%s, which the destination's followers have yet to replicate", behind)
	case p.HighWatermark < at.HighWatermark && c.IsThrottled:
		records.block("raise it with "+c.command("alter")+" --throttle, or wait and "+watch, "%s, and the mirror has a throttle", behind)
	case p.HighWatermark < at.HighWatermark:
		records.block(stop+", and "+watch, "%s; its last records are from %s", behind, producer)
	case p.End == at.HighWatermark && p.IdleMs < c.QuietMs && (p.Cause != "" || c.IsThrottled):
		producers.block("wait, and "+stop+" if any still run", "%s was last copied %s ago, which is less than the quiet time", p.Name(), seconds(p.IdleMs))
	case p.End != at.HighWatermark || p.IdleMs < c.QuietMs:
		producers.block(stop, "%s has not been quiet for long enough; its last records are from %s", p.Name(), producer)
	case len(p.Open) > 0:
		producers.block("end it, or wait for its timeout; ottla transactions describe-producers shows it at the source",
			"%s has an open transaction of producer %d", p.Name(), p.Open[0].ProducerID)
	}
	if p.Skipped > 0 {
		records.warn("raise the source's retention, or the throttle with "+c.command("alter")+" --throttle",
			"the source deleted %s of %s before the mirror could copy them", plural.Count(p.Skipped, "offset"), p.Name())
	}
	if at.Start >= 0 && at.Start < p.Start {
		records.warn("compare them with "+c.command("verify"), "the source has offsets %d to %d of %s again, which it had deleted", at.Start, p.Start-1, p.Name())
	}
}

// compareUncommitted finds the records that the source has acknowledged with acks=1, and shows to no consumer yet.
// Below the min ISR, they stay so until a follower returns.
func (c *comparison) compareUncommitted(t *Topic, p mirrorapi.Partition, at SourcePartition) {
	const restore = "restore the source's replicas"
	repair := restore + "; if they are lost, stop this command, lower min.insync.replicas at the source with ottla configs --alter --topic " + t.Name +
		", and set it back before you promote, because the destination copies it"
	minISR, uncommitted := c.about(mirrorapi.KindMinISR, t.Name, ""), at.End-at.HighWatermark
	needed := min(t.MinISR, cmp.Or(at.Replicas, t.MinISR))
	isBelow := at.ShrunkISR > 0 && at.ShrunkISR < needed
	below := fmt.Sprintf("%s has %d in-sync replicas at the source, and needs %d", p.Name(), at.ShrunkISR, needed)
	switch {
	case at.HighWatermark < 0:
	case isBelow && at.End < 0:
		minISR.block(repair, "%s, so it may have records that it cannot commit", below)
	case isBelow && uncommitted > 0:
		minISR.block(repair, "%s, so it cannot commit its last %s", below, plural.Count(uncommitted, "offset"))
	case isBelow:
		minISR.warn(restore+" if you may fail back to it", "%s; it has committed all its records", below)
	case uncommitted > 0:
		c.about(mirrorapi.KindProducers, t.Name, "").block("stop the source's producers, and wait for its followers",
			"%s has %d offsets at the source that are not committed yet", p.Name(), uncommitted)
	}
}

// comparePromoted checks a topic of an earlier wave or of a rehearsal.
func (c *comparison) comparePromoted(t *Topic, copyAgain, exclude string) {
	remedy := "if the promotion was a rehearsal, " + copyAgain + "; otherwise move the source's producers, copy those records yourself, and " + c.accepting(mirrorapi.KindRecords)
	repair := "repair the source, or " + c.accepting(mirrorapi.KindRecords)
	switch {
	case t.IsEmptyAtSource:
		c.about(mirrorapi.KindTopics, t.Name, "").warn("move the client that has created it to the destination, and delete the empty topic at the source, or "+exclude,
			"the source has re-created the promoted topic %s, without records", t.Name)
	case t.IsRecreated:
		c.about(mirrorapi.KindTopics, t.Name, "").ofLateWrites().block("move its clients to the destination, copy its new records yourself, and "+exclude+
			"; only if the promotion was a rehearsal, "+copyAgain,
			"the source has re-created topic %s, and the destination has only the earlier one", t.Name)
	case t.IsUnread:
		c.about(mirrorapi.KindRecords, t.Name, "").add(c.mustMatch(t), repair, "the promoted topic %s was not compared: %s", t.Name, t.Lost)
	case t.Lost != "" && !c.IsClosed:
		c.about(mirrorapi.KindUnchecked, t.Name, "").warn("if the source still has it, grant Describe on it to the mirror's user",
			"the promoted topic %s was not compared: %s", t.Name, t.Lost)
	case t.LeftBehind > 0:
		c.about(mirrorapi.KindRecords, t.Name, "").add(c.mustMatch(t), remedy, "the source has %s that the promoted topic %s lacks", plural.Count(t.LeftBehind, "offset"), t.Name)
	default:
		if len(t.Source) > len(t.Destination) {
			c.about(mirrorapi.KindTopics, t.Name, "").warn(fmt.Sprintf("run ottla topics --alter --topic %s --partitions %d", t.Name, len(t.Source)),
				"the promoted topic %s has %d partitions at the source, and %d at the destination", t.Name, len(t.Source), len(t.Destination))
		}
		for i, at := range t.Source {
			if at.HighWatermark < 0 {
				c.about(mirrorapi.KindRecords, t.Name, "").add(c.mustMatch(t), repair,
					"the end of the promoted %s-%d at the source is unknown: %s", t.Name, i, at.Unread)
				return
			}
		}
	}
}

// predictFailover says what a partition is known to lack.
func (c *comparison) predictFailover(p mirrorapi.Partition) {
	records, promote := c.about(mirrorapi.KindRecords, p.Topic, ""), "if the source is reachable, use "+c.command("promote")
	switch {
	case p.End < 0:
		records.warn("start one of its brokers", "%s has no leader, so its records are unknown", p.Name())
	case p.SourceEnd > p.End:
		records.warn(promote, "%s lacks at least offsets %d to %d, and was last complete %s ago", p.Name(), p.End, p.SourceEnd-1, seconds(p.LagMs))
	case p.LagMs != 0:
		records.warn(promote, "%s ends at offset %d, and may lack the records of the last %s", p.Name(), p.End, seconds(p.LagMs))
	}
	for _, t := range p.Open {
		c.about(mirrorapi.KindProducers, p.Topic, "").warn("check its other partitions, which may have it as committed",
			"%s would abort the transaction of producer %d that began at offset %d", p.Name(), t.ProducerID, t.FirstOffset)
	}
}

func seconds(ms int64) string { return fmt.Sprintf("%.1f s", float64(ms)/1000) }

func (c *comparison) compareRetention(t *Topic) {
	about := c.about(mirrorapi.KindRetention, t.Name, "")
	apply := "apply the source's with " + c.command("apply-retention") + " --topic " + t.Name
	switch deletes := Expiring(t.Destination); {
	case !IsLimited(t.Retention):
	case t.isWritable() || c.Purpose == FailingOver:
		about.warn(apply, "topic %s keeps an unlimited retention; the source's is %s, and would delete %s at once", t.Name, Assignments(t.Retention), cmp.Or(deletes, "nothing"))
	case deletes != "":
		about.warn("to keep them, raise the retention at the source with ottla configs --alter --topic "+t.Name+" --add-config retention.ms=-1,retention.bytes=-1",
			"topic %s gets %s at its promotion, which then deletes %s", t.Name, Assignments(t.Retention), deletes)
	}
}

// IsLimited reports whether retention settings ever delete a record.
func IsLimited(retention map[string]string) bool {
	for _, value := range retention {
		if !strings.HasPrefix(value, "-") {
			return true
		}
	}
	return false
}

// Expiring describes what the source's retention would delete from a topic's partitions at once, or returns "".
func Expiring(partitions []mirrorapi.Partition) string {
	var sum mirrorapi.Expiry
	var parts []string
	for _, p := range partitions {
		if p.Expiry == nil || p.Expiry.Offsets < 0 {
			return "any records that are beyond it"
		}
		sum.Offsets, sum.Bytes = sum.Offsets+p.Expiry.Offsets, sum.Bytes+p.Expiry.Bytes
	}
	if sum.Offsets > 0 {
		parts = append(parts, "up to "+plural.Count(sum.Offsets, "expired offset"))
	}
	if sum.Bytes > 0 {
		parts = append(parts, fmt.Sprintf("up to %d bytes of the oldest records", sum.Bytes))
	}
	return strings.Join(parts, " and ")
}
