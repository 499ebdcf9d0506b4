package explain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Ledger is what the metadata log says.
type Ledger struct {
	Start   *image.Image // the snapshot it begins with, or the empty image
	Entries []Entry      // in order; the first ones may be older than the snapshot
	End     *image.Image // with all of them
	// Elections are those of controllers.
	Elections []Election
	// Uncommitted says that more follows which no majority of the controllers has yet. It does not count.
	Uncommitted bool
	// MinISR is nil if no running broker was asked.
	MinISR *MinISR

	history bool
}

// Election is a LeaderChange record of the metadata log in its place.
type Election struct {
	Offset int64
	Time   time.Time
	Epoch  int32
	Leader int32
}

// Entry is a record in its place.
type Entry struct {
	Offset int64
	Time   time.Time // when it was appended
	Record metadata.Record
}

// Explanation is the answer.
type Explanation struct {
	State   string   // in one sentence
	Reasons []string // for what is not as it should be; none if all is well
	Ledger  []Entry  // the records that led there, in order
	Older   bool     // some of them are older than the ledger
	AllWell bool     // no record would add anything
	Cures   []Cure   // what would heal it; those that can lose records come last
	// RefusesWrites is set for a partition that takes no writes with acks=all.
	RefusesWrites bool

	names map[uuid.UUID]string
}

const allIsWell = " All is well."

// Qualify takes back the verdict that all is well, for a caller that has seen more than the metadata.
func (x *Explanation) Qualify() { x.State = strings.TrimSuffix(x.State, allIsWell) }

// add takes a reason, and those of its cures that are new.
func (x *Explanation) add(reason string, cures ...Cure) {
	x.Reasons = append(x.Reasons, reason)
	for _, cure := range cures {
		if cure.Text != "" && !slices.ContainsFunc(x.Cures, func(c Cure) bool { return c.Text == cure.Text }) {
			x.Cures = append(x.Cures, cure)
		}
	}
}

// shown is how many records are printed at most: the last ones.
const shown = 10

func (x *Explanation) String() string {
	var b strings.Builder
	fmt.Fprintln(&b, x.State)
	for _, r := range x.Reasons {
		fmt.Fprintln(&b, "  - "+r)
	}
	if len(x.Ledger) > 0 || x.Older {
		fmt.Fprintln(&b, "What the metadata log says about it:")
	}
	entries := x.Ledger[max(0, len(x.Ledger)-shown):]
	switch left := len(x.Ledger) - len(entries); {
	case left > 0:
		fmt.Fprintf(&b, "  (%d older records)\n", left)
	case x.Older:
		fmt.Fprintln(&b, "  (earlier records were replaced by a snapshot)")
	}
	for _, e := range entries {
		fmt.Fprintf(&b, "  offset %d  %s  %s\n", e.Offset, e.Time.Format("2006-01-02 15:04:05.000"), text(e.Record, x.names))
	}
	for i, c := range x.Cures {
		if i == 0 {
			fmt.Fprintln(&b, "What would heal it:")
		}
		fmt.Fprintln(&b, "  - "+c.String())
	}
	return b.String()
}

// BrokerRecordText describes a record about a broker's registration.
func BrokerRecordText(r metadata.Record) string {
	if c, ok := r.(*metadata.BrokerRegistrationChangeRecord); ok && len(registrationChanges(c)) == 0 {
		return text(r, nil) + "updated its registration"
	}
	return text(r, nil)
}

// text is a record in a few words.
func text(r metadata.Record, names map[uuid.UUID]string) string {
	switch r := r.(type) {
	case *metadata.RegisterBrokerRecord:
		return fmt.Sprintf("broker %d registered with epoch %d", r.BrokerId, r.BrokerEpoch)
	case *metadata.UnregisterBrokerRecord:
		return fmt.Sprintf("broker %d was unregistered", r.BrokerId)
	case *metadata.FenceBrokerRecord:
		return fmt.Sprintf("broker %d was fenced", r.Id)
	case *metadata.UnfenceBrokerRecord:
		return fmt.Sprintf("broker %d was unfenced", r.Id)
	case *metadata.BrokerRegistrationChangeRecord:
		return fmt.Sprintf("broker %d %s", r.BrokerId, strings.Join(registrationChanges(r), ", "))
	case *metadata.TopicRecord:
		return "topic " + r.Name + " was created"
	case *metadata.RemoveTopicRecord:
		return "topic " + names[r.TopicId] + " was deleted"
	case *metadata.PartitionRecord:
		return fmt.Sprintf("%s-%d was created: replicas=%s isr=%s leader=%d", names[r.TopicId], r.PartitionId, IDs(r.Replicas), IDs(r.Isr), r.Leader)
	case *metadata.PartitionChangeRecord:
		return fmt.Sprintf("%s-%d: %s", names[r.TopicId], r.PartitionId, strings.Join(partitionChanges(r), " "))
	}
	return strings.TrimPrefix(fmt.Sprintf("%T", r), "*metadata.")
}

func registrationChanges(r *metadata.BrokerRegistrationChangeRecord) (changes []string) {
	switch r.Fenced {
	case 1:
		changes = append(changes, "was fenced")
	case -1:
		changes = append(changes, "was unfenced")
	}
	if r.InControlledShutdown == 1 {
		changes = append(changes, "began a controlled shutdown")
	}
	if len(r.LogDirs) > 0 {
		changes = append(changes, fmt.Sprintf("has %d log directories left", len(r.LogDirs)))
	}
	if len(r.CordonedLogDirs) > 0 {
		changes = append(changes, fmt.Sprintf("has %d cordoned log directories", len(r.CordonedLogDirs)))
	}
	return changes
}

func partitionChanges(r *metadata.PartitionChangeRecord) (changes []string) {
	if r.Leader == image.NoLeader {
		changes = append(changes, "leader=none")
	} else if r.Leader >= 0 {
		changes = append(changes, fmt.Sprintf("leader=%d", r.Leader))
	}
	for _, list := range []struct {
		name string
		ids  []int32
	}{
		{"isr", r.Isr}, {"replicas", r.Replicas}, {"adding", r.AddingReplicas}, {"removing", r.RemovingReplicas}, {"elr", r.EligibleLeaderReplicas}, {"lastKnownElr", r.LastKnownElr},
	} {
		if list.ids != nil {
			changes = append(changes, list.name+"="+IDs(list.ids))
		}
	}
	switch r.LeaderRecoveryState {
	case 0:
		changes = append(changes, "recovered")
	case 1:
		changes = append(changes, "unclean")
	}
	if len(changes) == 0 {
		changes = append(changes, "other log directories")
	}
	return changes
}

// IDs prints a list of nodes, such as "1,2" or "none".
func IDs(list []int32) string {
	if len(list) == 0 {
		return "none"
	}
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(list), "[]"), " ", ",")
}
