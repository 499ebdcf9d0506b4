package usage

import (
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/traffic"
)

func (f *topicFacts) print(w io.Writer) {
	fmt.Fprintf(w, "Topic %s has %s.\n", f.Topic, plural.Count(f.Partitions, "partition"))
	fmt.Fprintf(w, "  Size:           %s\n", f.sizeText())
	fmt.Fprintf(w, "  Newest record:  %s\n", f.newestText())
	fmt.Fprintf(w, "  Retention:      %s\n", f.retentionText())
	fmt.Fprintf(w, "  Protected:      %s\n", f.protectionText())
	writes, reads := f.counted.split()
	userOf := func(u traffic.Use) string { return u.Client.User }
	f.counted.printUses(w, writes, wording{"Producers", "No producer", "USER", userOf})
	f.counted.printUses(w, reads, wording{"Readers", "No reader", "USER", userOf})
	printOmitted(w, f.counted.OmittedUses, "with older requests")
	f.printGroups(w)
	f.printACLs(w)
}

func (f *topicFacts) sizeText() string {
	if f.Size.Bytes == nil {
		return "unknown"
	}
	text := fmt.Sprintf("%v, and %v with all replicas", f.Size, f.DiskSize)
	if f.Retention["remote.storage.enable"] == "true" {
		text += ", without the remote tier"
	}
	return text
}

func (f *topicFacts) newestText() string {
	switch {
	case f.NewestRecord != nil:
		return timeText(*f.NewestRecord)
	case f.isEmpty:
		return "none with a timestamp"
	}
	return "unknown"
}

func (f *topicFacts) protectionText() string {
	switch {
	case f.IsProtected == nil:
		return "unknown"
	case *f.IsProtected:
		return "yes"
	}
	return "no"
}

// retentionText has the settings that apply under the topic's policy, and that set a limit.
func (f *topicFacts) retentionText() string {
	if f.Retention == nil {
		return "unknown"
	}
	policy := f.Retention["cleanup.policy"]
	var keys []string
	if strings.Contains(policy, "delete") {
		keys = append(keys, "retention.ms", "retention.bytes")
	}
	if strings.Contains(policy, "compact") {
		keys = append(keys, "max.compaction.lag.ms", "delete.retention.ms")
	}
	parts := []string{"cleanup.policy=" + policy}
	for _, key := range keys {
		value, err := strconv.ParseInt(f.Retention[key], 10, 64)
		switch isLimit := err == nil && value >= 0 && value < math.MaxInt64; {
		case isLimit && key == "retention.bytes":
			parts = append(parts, fmt.Sprintf("%s=%d (%s in each partition)", key, value, plural.Bytes(value)))
		case isLimit:
			parts = append(parts, fmt.Sprintf("%s=%d (%s)", key, value, periodText(duration.Millis(value))))
		case key == "retention.ms":
			parts = append(parts, key+"="+f.Retention[key]+" (for ever)")
		}
	}
	return strings.Join(parts, ", ") + f.retentionNote
}

func periodText(d time.Duration) string {
	const day = 24 * time.Hour
	if d >= day && d%day == 0 {
		return plural.Count(int64(d/day), "day")
	}
	return d.String()
}

func (f *topicFacts) printGroups(w io.Writer) {
	switch {
	case len(f.Groups) == 0 && f.hasAllGroups:
		fmt.Fprintln(w, "\nNo group that you may describe has an offset or a member in it.")
		return
	case len(f.Groups) == 0:
		fmt.Fprintln(w, "\nGroups: unknown.")
		return
	}
	var rows [][]string
	for _, g := range f.Groups {
		lag := "unknown"
		if g.Lag != nil {
			lag = strconv.FormatInt(*g.Lag, 10)
		}
		rows = append(rows, []string{g.Group, g.Type, g.State, strconv.Itoa(g.Members), lag})
	}
	fmt.Fprintln(w, "\nGroups that you may describe:")
	printSome(w, "GROUP TYPE STATE MEMBERS LAG", rows)
}

func (f *topicFacts) printACLs(w io.Writer) {
	switch {
	case f.HasAuthorizer == nil:
		fmt.Fprintln(w, "\nACLs: unknown.")
		return
	case !*f.HasAuthorizer:
		fmt.Fprintln(w, "\nThe cluster has no authorizer, so every client may use the topic.")
		return
	case len(f.ACLs) == 0:
		fmt.Fprintln(w, "\nNo ACL covers the topic.")
		return
	}
	var rows [][]string
	for _, a := range f.ACLs {
		rows = append(rows, []string{a.Principal, a.Permission, a.Operation, a.Host, a.PatternType + ":" + a.Name})
	}
	fmt.Fprintln(w, "\nACLs:")
	printSome(w, "PRINCIPAL PERMISSION OPERATION HOST PATTERN", rows)
}
