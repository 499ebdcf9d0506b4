package rebalance

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf8"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

// printable quotes a name that would otherwise break a line or a table, or command the terminal.
func printable(text string) string {
	if !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}

// some names the first few of a list.
func some[T any](list []T, name func(T) string) string {
	const shown = 3
	var names []string
	for _, item := range list[:min(len(list), shown)] {
		names = append(names, name(item))
	}
	if len(list) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(list)-shown)
	}
	return strings.Join(names, ", ")
}

func brokerNames(ids []int32) string {
	if len(ids) == 1 {
		return "broker " + admin.JoinIDs(ids)
	}
	return "brokers " + admin.JoinIDs(ids)
}

func cordoned(b *balance.Broker) bool {
	return slices.ContainsFunc(b.Dirs, func(d balance.Dir) bool { return d.Cordoned }) &&
		!slices.ContainsFunc(b.Dirs, func(d balance.Dir) bool { return !d.Cordoned && !d.Offline })
}

func stateOf(b *balance.Broker) string {
	var words []string
	switch {
	case b.Health == balance.Down:
		words = append(words, "down")
	case b.Health == balance.Sick:
		words = append(words, "lagging")
	case cordoned(b):
		words = append(words, "cordoned")
	}
	if b.Drain {
		words = append(words, "leaving")
	}
	return cmp.Or(strings.Join(words, ","), "up")
}

// printLoads prints a line for each broker, and for each directory of a broker with several.
func (r *run) printLoads(s *survey, before, after []balance.Load) {
	r.bar.Clear()
	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "BROKER\tRACK\tSTATE\tREPLICAS\tLEADERS\tSIZE\tOF CAPACITY")
	change := func(was, is string) string {
		if was == is {
			return was
		}
		return was + " -> " + is
	}
	use := func(was, is, capacity int64) string {
		percent := func(bytes int64) string { return fmt.Sprintf("%.1f%%", 100*float64(bytes)/float64(capacity)) }
		if capacity == 0 {
			return change(plural.Bytes(was), plural.Bytes(is)) + "\t-"
		}
		return change(plural.Bytes(was), plural.Bytes(is)) + "\t" + change(percent(was), percent(is))
	}
	for i, was := range before {
		is, b := after[i], s.broker(was.Broker)
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\t%s\n", b.ID, printable(cmp.Or(b.Rack, "-")), stateOf(b),
			change(strconv.Itoa(was.Replicas), strconv.Itoa(is.Replicas)),
			change(strconv.Itoa(was.Leaders), strconv.Itoa(is.Leaders)), use(was.Bytes, is.Bytes, was.Capacity))
		for j, d := range b.Dirs {
			state := ""
			if d.Offline {
				state = "offline"
			} else if d.Cordoned {
				state = "cordoned"
			}
			if len(b.Dirs) > 1 {
				fmt.Fprintf(w, "  %s\t\t%s\t\t\t%s\n", printable(d.Path), state,
					use(was.DirBytes[j], is.DirBytes[j], d.Capacity))
			}
		}
	}
	_ = w.Flush() // into memory
	fmt.Fprintln(r.Out, table.String())
}

func (r *run) printPlan(s *survey, plan *balance.Result) {
	r.printLoads(s, plan.Before, plan.After)
	r.printNotes(s, plan)
	if len(plan.Moves) == 0 {
		r.say("There is nothing to move.")
		return
	}
	r.printMoves(s, plan)
}

func (r *run) printMoves(s *survey, plan *balance.Result) {
	r.say("The plan changes %s and copies %s:", plural.Count(len(plan.Moves), "partition"), plural.Bytes(plan.Bytes()))
	for moves := plan.Moves; len(moves) > 0; {
		n, bytes := 0, int64(0)
		for ; n < len(moves) && moves[n].Reason == moves[0].Reason; n++ {
			bytes += moves[n].Bytes()
		}
		r.say("  %s, %s, to %s", plural.Count(n, "partition"), plural.Bytes(bytes), moves[0].Reason)
		for i := 0; r.verbose && i < n; i++ {
			r.say("    %s", describeMove(s, &moves[i]))
		}
		moves = moves[n:]
	}
}

func describeMove(s *survey, m *balance.Move) string {
	text := fmt.Sprintf("%s (%s): %s", partition{m.Topic, m.Partition}, plural.Bytes(m.Size), admin.JoinIDs(balance.Brokers(m.From)))
	if m.Reassigns() {
		text += " -> " + admin.JoinIDs(balance.Brokers(m.To))
	}
	for _, replica := range m.To {
		if path := s.targetDir(m, replica); path != "" {
			text += fmt.Sprintf(", in %s on broker %d", printable(path), replica.Broker)
		}
	}
	if m.Elect {
		text += fmt.Sprintf(", led by %d", m.To[0].Broker)
	}
	return text
}

// targetDir returns the directory that a replica of m.To must be sent to, or "" if it needs none.
func (s *survey) targetDir(m *balance.Move, replica balance.Replica) string {
	dirs := s.broker(replica.Broker).Dirs
	if len(dirs) < 2 || replica.Dir == balance.UnknownDir || slices.Contains(m.From, replica) {
		return ""
	}
	return dirs[replica.Dir].Path
}

// printNotes says what the plan has to work around.
func (r *run) printNotes(s *survey, plan *balance.Result) {
	for i := range s.Brokers {
		switch b := &s.Brokers[i]; {
		case b.Drain:
		case b.Health == balance.Down && s.replicas[b.ID] > 0:
			r.say("Broker %d is down, so its partitions are not evened out. If it is gone for good, use "+
				"--remove-brokers %d.", b.ID, b.ID)
		case cordoned(b):
			r.say("Broker %d is cordoned, so it gets no replicas and its partitions are not evened out. "+
				"To use it: ottla configs --alter --broker %d --delete-config %s",
				b.ID, b.ID, cordonKey)
		case slices.Contains(plan.Cramped, b.ID):
			r.say("Broker %d gets less than its share, because its volumes have no more room below --max-disk-use.", b.ID)
		}
		for _, d := range s.Brokers[i].Dirs {
			if use := float64(d.Used) / float64(max(d.Capacity, 1)); use > r.planner.MaxFill && !s.Brokers[i].Drain {
				r.say("The volume of %s on broker %d is %.0f%% full, which is above --max-disk-use.", printable(d.Path),
					s.Brokers[i].ID, 100*use)
			}
		}
	}
	if len(r.offline) > 0 {
		r.say("The plan skips %s without a leader (%s).", plural.Count(len(r.offline), "partition"), namesOf(r.offline))
	}
	if lost := plan.Unrestored; len(lost) > 0 {
		r.say("The plan cannot replace the replica in a failed directory of %s (%s): %s.",
			plural.Count(len(lost), "partition"), namesOf(lost), lost[0].Cause)
	}
	if s.lagging > 0 {
		r.say("A replica is out of sync in %s, which the plan does not even out.", plural.Count(s.lagging, "partition"))
	}
	if s.moving > 0 {
		r.say("The plan leaves alone %s on the move. If the continuous balancer started that, "+
			"ottla.balancer.enable=false cancels it.",
			plural.Count(s.moving, "partition"))
	}
}

func namesOf(list []balance.Blocked) string {
	return some(list, func(b balance.Blocked) string { return partition{b.Topic, b.Partition}.String() })
}

// blockedError has a line for each cause, with what would remove it.
func (r *run) blockedError(s *survey, blocked []balance.Blocked) error {
	byCause := map[balance.Cause][]balance.Blocked{}
	for _, b := range blocked {
		byCause[b.Cause] = append(byCause[b.Cause], b)
	}
	var errs []error
	for cause := balance.TooFewBrokers; cause <= balance.Unlistable; cause++ {
		if list := byCause[cause]; len(list) > 0 {
			errs = append(errs, fmt.Errorf("cannot change %s (%s): %s%s", plural.Count(len(list), "partition"), namesOf(list), cause,
				r.remedy(s, list)))
		}
	}
	return errors.Join(errs...)
}

func (r *run) remedy(s *survey, list []balance.Blocked) string {
	var factor, usable int
	var bytes int64
	for _, b := range list {
		factor, bytes = max(factor, b.Factor), bytes+b.Size
	}
	for i := range s.Brokers {
		b := &s.Brokers[i]
		if b.Health == balance.Healthy && !b.Drain &&
			slices.ContainsFunc(b.Dirs, func(d balance.Dir) bool { return !d.Cordoned && !d.Offline }) {
			usable++
		}
	}
	switch list[0].Cause {
	case balance.TooFewBrokers:
		return fmt.Sprintf("; the replication factor is %d, with %s up, in sync, not cordoned and staying; add "+
			"brokers, or lower the factor",
			factor, plural.Count(usable, "broker"))
	case balance.TooFewRacks:
		return "; add a broker to the missing rack, or use --allow-fewer-racks"
	case balance.TooLittleSpace:
		return fmt.Sprintf(" for their %s within %.0f%% of each volume; add disks, lower the retention, or raise --max-disk-use",
			plural.Bytes(bytes), 100*r.planner.MaxFill)
	case balance.BelowMinISR:
		t := s.Topics[slices.IndexFunc(s.Topics, func(t balance.Topic) bool { return t.Name == list[0].Topic })]
		return fmt.Sprintf(", which is %d; lower that first", t.MinISR)
	case balance.Leaderless:
		return "; start a broker that has its data, see `ottla explain partition`, or use --skip-offline"
	case balance.Unlistable:
		return "; add that broker to --remove-brokers, or delete its " + cordonKey
	case balance.Pinned:
		return "; wait for it or cancel it (if the continuous balancer started it, with ottla.balancer.enable=false)"
	}
	return ""
}

// writeJSON writes the moves for --write-json. The format has no place for elections.
func (r *run) writeJSON(s *survey, moves []balance.Move) error {
	if r.jsonFile == "" {
		return nil
	}
	type entry struct {
		partition
		Replicas []int32  `json:"replicas"`
		LogDirs  []string `json:"log_dirs"`
	}
	file := struct {
		Version    int     `json:"version"`
		Partitions []entry `json:"partitions"`
	}{1, []entry{}}
	for i := range moves {
		m := &moves[i]
		if m.Reason == balance.ReasonElection {
			continue
		}
		e := entry{partition: partition{m.Topic, m.Partition}, Replicas: balance.Brokers(m.To)}
		for _, replica := range m.To {
			e.LogDirs = append(e.LogDirs, cmp.Or(s.targetDir(m, replica), "any"))
		}
		file.Partitions = append(file.Partitions, e)
	}
	text, _ := json.Marshal(file) // strings and numbers
	if err := os.WriteFile(r.jsonFile, append(text, '\n'), 0o640); err != nil {
		return fmt.Errorf("write the plan: %w", err)
	}
	r.say("Wrote %s to %s.", plural.Count(len(file.Partitions), "partition"), printable(r.jsonFile))
	return nil
}
