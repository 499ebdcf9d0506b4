package quorum

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/recovery"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/raft/voterset"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
)

// lostBrokersWarning is needed because a restarted survivor leaves the ISR while the lost brokers
// still count as in sync, so it is not among the eligible leader replicas.
const lostBrokersWarning = `If brokers lost their data too, wait until they are fenced. Then, before you start any empty
replacement, run: ottla leader-election --election-type unclean --all-topic-partitions
Otherwise an empty replica can become leader, and the surviving replicas truncate their logs.`

func newRecover(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recover --config FILE [DIR...] [--execute]",
		Short: "Recover a quorum that has permanently lost its majority",
		Long: `When a majority of the controllers is lost for good, the rest cannot elect a leader and the cluster's
metadata can no longer change. This command lets one controller continue alone with the surviving
metadata. Kafka has no such command, but it works on Apache Kafka's directories too.

Stop all nodes first, including the brokers: each has a copy of the metadata log, which may be longer
than the surviving controllers'. Then run this on the chosen controller's machine, with its
configuration. Each DIR is another node's metadata directory, or a copy of it. As in an election,
the log with the latest epoch wins, and among such logs the longest.
Without --execute the command only prints its plan and what could be lost.

Afterwards start this controller, then the other nodes. Lost controllers must not restart with their
old data: format them (storage format --no-initial-controllers), start them, and add them
(metadata-quorum add-controller). Add the other surviving controllers the same way, without
formatting. Replace any controller.quorum.voters setting with controller.quorum.bootstrap.servers,
because the voters are now stored in the log.

If the voters have only changed their addresses, pass --new-addresses and the directories of a
majority. No committed change is lost then.

If the only voter has lost committed records, pass the brokers' directories to get them back.

` + lostBrokersWarning,
		Example: `  ottla metadata-quorum recover --config controller-1.properties /mnt/controller-2/data /mnt/broker-7/data
  ottla metadata-quorum recover --config controller-1.properties /mnt/controller-2/data /mnt/broker-7/data --execute`,
		RunE: func(cmd *cobra.Command, args []string) error { return recoverQuorum(s, cmd, args) },
	}
	f := cmd.Flags()
	f.StringP("config", "c", "", "the properties `file` of the controller that continues")
	f.String("backup", "", "a new `directory` for the backup of its metadata log (default: next to its metadata directory, or inside the log if that place is not writable)")
	f.Bool("new-addresses", false, "the voters have their data, but a majority of them has new host names or ports")
	f.Bool("execute", false, "carry out the plan")
	return command.Declare(cmd, command.Changes)
}

func recoverQuorum(s *command.Streams, cmd *cobra.Command, dirs []string) error {
	if err := command.ArgparseRequired(cmd, "config"); err != nil {
		return err
	}
	cfg, err := nodeConfig(cmd)
	if err != nil {
		return err
	}
	if !cfg.HasRole(config.RoleController) {
		return errors.New("--config must be a controller's configuration; process.roles lacks controller")
	}
	e := real.New(real.Options{Logger: slog.New(slog.DiscardHandler)})
	var all []*recovery.Survivor
	for _, dir := range append([]string{cfg.MetadataLogDir}, dirs...) {
		unlock, err := lockStopped(e.FS(), dir)
		if err != nil {
			return err
		}
		defer unlock()
		r, err := recovery.ReadSurvivor(e.FS(), dir)
		if err != nil {
			return err
		}
		all = append(all, r)
	}
	if all[0].Key.ID != cfg.NodeID {
		return fmt.Errorf("%s belongs to node %d, but --config has node.id=%d", all[0].Dir, all[0].Key.ID, cfg.NodeID)
	}
	plan, err := planRecovery(cmd, all, voterset.ControllerEndpoints(cfg))
	if err != nil {
		return err
	}
	backup := command.Text(cmd, "backup")
	if backup == "" {
		backup = defaultBackup(cfg.MetadataLogDir, e.Now())
	}
	if err := printSurvivors(s.Out, plan, all); err != nil {
		return err
	}
	execute, _ := cmd.Flags().GetBool("execute")
	printPlan(s.Out, plan, backup, execute)
	if !execute {
		return nil
	}
	quorum := raft.ConfigFrom(cfg, all[0].ClusterID, all[0].Key.DirectoryID)
	if err := plan.Run(e, quorum.SegmentOptions(), backup); err != nil {
		return err
	}
	if plan.Node.LostTo > 0 && plan.LogSource.Voters.IsOnlyVoter(plan.Node.Key) {
		fmt.Fprintf(s.Out, "\nDone. Start controller %d, then the other nodes.\n", cfg.NodeID)
		return nil
	}
	if plan.HasMajority() {
		fmt.Fprintf(s.Out, "\nDone. Start controller %d, then the other nodes. "+
			"Add the other controllers again with ottla metadata-quorum add-controller.\n", cfg.NodeID)
		return nil
	}
	fmt.Fprintf(s.Out, "\nDone. Start controller %d, then the other nodes. Format lost controllers before they start again.\n", cfg.NodeID)
	fmt.Fprintf(s.Out, "\n%s\n", lostBrokersWarning)
	return nil
}

// defaultBackup avoids the top of the metadata directory, where a broker takes every directory for a partition.
func defaultBackup(metadataDir string, now time.Time) string {
	name := "before-recovery-" + now.UTC().Format("20060102T150405Z")
	metadataDir = filepath.Clean(metadataDir)
	if real.IsWritable(filepath.Dir(metadataDir)) {
		return metadataDir + "-" + name
	}
	return filepath.Join(raftlog.Dir(metadataDir), name) // as for the node's user, beside /var/lib/ottla
}

// planRecovery plans the recovery of the first survivor.
func planRecovery(cmd *cobra.Command, all []*recovery.Survivor, endpoints []voterset.Endpoint) (*recovery.Plan, error) {
	if hasMoved, _ := cmd.Flags().GetBool("new-addresses"); hasMoved {
		return recovery.NewPlanForNewAddresses(all[0], all[1:], endpoints)
	}
	plan, err := recovery.NewPlan(all[0], all[1:], endpoints)
	if majority, ok := errors.AsType[*recovery.MajorityError](err); ok && len(majority.Addresses) > 1 {
		return nil, fmt.Errorf("%w, if they still reach each other at %s. If those addresses have changed, add --new-addresses",
			err, strings.Join(majority.Addresses, ", "))
	}
	return plan, err
}

// lockStopped keeps nodes off a directory that none uses. What cannot be written to, like a snapshot of a volume, is used by none.
func lockStopped(fsys env.FS, dir string) (unlock func(), err error) {
	if _, err := fsys.Stat(filepath.Join(dir, layout.LockFile)); err != nil {
		return func() {}, nil // nobody was ever here, and a dry run makes no file
	}
	lock, err := logdir.LockDirectory(fsys, dir)
	if errors.Is(err, env.ErrLocked) {
		return nil, err
	}
	if err != nil {
		return func() {}, nil
	}
	return func() { _ = lock.Close() }, nil
}

// printSurvivors tells what is there and what could be lost.
func printSurvivors(w io.Writer, plan *recovery.Plan, all []*recovery.Survivor) error {
	rows := [][]string{{"NodeId", "DirectoryId", "Voter", "LastEpoch", "LogEndOffset", "LastAppend", "LastSnapshot", "Directory"}}
	voters := plan.LogSource.Voters
	here := 0
	var cut []*recovery.Survivor
	for _, r := range all {
		voter := "no"
		if voters.Contains(r.Key) {
			here++
			voter = "yes"
		}
		if r.LostTo > 0 {
			cut = append(cut, r)
		}
		rows = append(rows, []string{strconv.Itoa(int(r.Key.ID)), r.Key.DirectoryID.String(), voter, strconv.Itoa(int(r.LastEpoch)),
			strconv.FormatInt(r.EndOffset, 10), timeText(r.LastAppend), snapshotText(r.Snapshot), r.Dir})
	}
	if err := command.PrintTable(w, rows); err != nil {
		return err
	}
	ids := make([]string, 0, voters.Len())
	for _, id := range voters.IDs() {
		ids = append(ids, strconv.Itoa(int(id)))
	}
	l, atRisk := plan.LogSource, "only changes that the missing voters committed and this log did not receive"
	switch {
	case plan.LostTo() > 0:
		atRisk = fmt.Sprintf("the committed changes at offsets %d to %d, which none of these directories has.\n"+
			"Name every broker's directory. If none has them, put\n%s\n"+
			"into the brokers' files until you have repeated those changes", l.EndOffset, plan.LostTo()-1, raftlog.DeletionPause)
	case plan.HasMajority():
		atRisk = "no committed change"
	case here == voters.Len():
		atRisk = "no change that this controller knew to be committed"
	}
	fmt.Fprintf(w, "\nThe voters are %s; %d of %d are here, and it takes %d to elect a leader.\n",
		strings.Join(ids, ", "), here, voters.Len(), voters.Len()/2+1)
	for _, r := range cut {
		fmt.Fprintf(w, "The log of node %d has lost its committed records at offsets %d to %d.\n", r.Key.ID, r.EndOffset, r.LostTo-1)
	}
	_, err := fmt.Fprintf(w, `The most up-to-date log is that of node %d. It ends at offset %d, with a record of %s.
Kept: all of this log. If its last changes were not committed yet, they take effect too.
Could be lost: %s.
`, l.Key.ID, l.EndOffset, timeText(l.LastAppend), atRisk)
	return err
}

// snapshotText is the end offset of a snapshot. A young log has none.
func snapshotText(id snapshot.ID) string {
	if id.EndOffset == 0 {
		return "-"
	}
	return strconv.FormatInt(id.EndOffset, 10)
}

func timeText(ms int64) string {
	if ms < 0 {
		return "-"
	}
	return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z")
}

func printPlan(w io.Writer, plan *recovery.Plan, backup string, execute bool) {
	steps := []string{fmt.Sprintf("copy %s to %s", raftlog.Dir(plan.Node.Dir), backup)}
	if plan.LogSource != plan.Node {
		steps = append(steps, fmt.Sprintf("replace it by %s", raftlog.Dir(plan.LogSource.Dir)))
	}
	var ends []string
	for _, e := range plan.Voter.Endpoints {
		ends = append(ends, fmt.Sprintf("%s://%s:%d", e.Name, e.Host, e.Port))
	}
	steps = append(steps, fmt.Sprintf("begin epoch %d, with node %d at %s as the only voter", plan.Epoch, plan.Voter.Key.ID, strings.Join(ends, ", ")))
	title := "Would do (nothing is changed without --execute):"
	if execute {
		title = "Doing:"
	}
	fmt.Fprintf(w, "\n%s\n", title)
	for i, step := range steps {
		fmt.Fprintf(w, "  %d. %s\n", i+1, step)
	}
}
