package recovery

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/raft/quorumstate"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/raft/voterset"
)

// Plan describes how one surviving node becomes the only voter of a quorum that has lost its
// majority. The package comment explains why that is safe.
type Plan struct {
	Node      *Survivor      // the node that continues as the only voter
	LogSource *Survivor      // the survivor whose log Node takes over; Node itself if no log is more up to date
	Voter     voterset.Voter // Node's entry in the new voter set
	Epoch     int32          // the new epoch

	survivingVoters int // without those that have lost committed records
}

// MajorityError reports that a majority of the voters survives, so no recovery is needed.
type MajorityError struct {
	Surviving, Voters int
	// Addresses are those that the log stores for the voters. A static quorum has none.
	Addresses []string
}

func (e *MajorityError) Error() string {
	return fmt.Sprintf("%d of %d voters survive, which is a majority: "+
		"start them, and they elect a leader that has every committed record", e.Surviving, e.Voters)
}

// NewPlan plans the recovery of node from its own log and those of the other survivors, which may
// include brokers. It fails with *MajorityError, or if the survivors belong to different clusters,
// include one directory twice, or hold no records.
func NewPlan(node *Survivor, others []*Survivor, endpoints []voterset.Endpoint) (*Plan, error) {
	p, err := newPlan(node, others, endpoints)
	if err != nil || !p.HasMajority() {
		return p, err
	}
	majority := &MajorityError{Surviving: p.survivingVoters, Voters: p.LogSource.Voters.Len()}
	for _, v := range p.LogSource.Voters.All() {
		if len(v.Endpoints) > 0 {
			majority.Addresses = append(majority.Addresses, v.Endpoints[0].Address())
		}
	}
	return nil, majority
}

// NewPlanForNewAddresses is NewPlan for voters that still have their logs, but cannot reach each other at the
// addresses in them. It requires a majority of the voters, so the plan loses no committed record.
func NewPlanForNewAddresses(node *Survivor, others []*Survivor, endpoints []voterset.Endpoint) (*Plan, error) {
	p, err := newPlan(node, others, endpoints)
	switch {
	case err != nil:
		return nil, err
	case p.LogSource.KRaftVersion == 0:
		return nil, errors.New("a static quorum stores no addresses: change controller.quorum.voters on all nodes, and start them")
	case !p.HasMajority():
		return nil, fmt.Errorf("these directories belong to %d of %d voters, and may lack committed records: name those of a majority",
			p.survivingVoters, p.LogSource.Voters.Len())
	}
	return p, nil
}

// HasMajority reports whether the plan has compared the logs of a majority of the voters.
func (p *Plan) HasMajority() bool { return p.survivingVoters > p.LogSource.Voters.Len()/2 }

// LostTo returns the offset up to which the plan gives up records that the node knew to be committed, or 0 if
// the chosen log has them all.
func (p *Plan) LostTo() int64 {
	if lostTo := max(p.Node.LostTo, p.LogSource.LostTo); lostTo > p.LogSource.EndOffset {
		return lostTo
	}
	return 0
}

func newPlan(node *Survivor, others []*Survivor, endpoints []voterset.Endpoint) (*Plan, error) {
	all := append([]*Survivor{node}, others...)
	p := &Plan{
		Node: node, LogSource: mostUpToDate(all),
		Voter: voterset.Voter{Key: node.Key, Endpoints: endpoints, MaxKRaft: voterset.MaxKRaftVersion},
	}
	dirByKey := map[voterset.ReplicaKey]string{}
	lastEpoch := int32(0)
	for _, s := range all {
		if other, ok := dirByKey[s.Key]; ok {
			return nil, fmt.Errorf("%s and %s are the same directory of node %d", other, s.Dir, s.Key.ID)
		}
		dirByKey[s.Key] = s.Dir
		if s.ClusterID != node.ClusterID {
			return nil, fmt.Errorf("%s belongs to cluster %s, but %s belongs to cluster %s",
				node.Dir, node.ClusterID, s.Dir, s.ClusterID)
		}
		if p.LogSource.Voters.Contains(s.Key) && s.LostTo == 0 {
			p.survivingVoters++
		}
		lastEpoch = max(lastEpoch, s.Election.Epoch, s.LastEpoch)
	}
	switch {
	case p.LogSource.EndOffset == 0:
		return nil, errors.New("none of the directories holds a metadata record")
	case lastEpoch > math.MaxInt32-2*raftlog.RecoveryEpochGap:
		return nil, fmt.Errorf("epoch %d is too close to the largest epoch for a recovery", lastEpoch)
	}
	p.Epoch = lastEpoch + raftlog.RecoveryEpochGap
	return p, nil
}

// Run copies the node's metadata log to the directory backup, which must not exist, and then
// carries out the plan. After an error or a crash, the recovery can be repeated from a new plan.
func (p *Plan) Run(e env.Env, o raftlog.SegmentOptions, backup string) error {
	logDir := raftlog.Dir(p.Node.Dir)
	if _, err := p.Node.fsys.Stat(backup); !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(fmt.Errorf("backup directory %s already exists", backup), err)
	}
	if err := copyDir(p.Node.fsys, logDir, p.Node.fsys, backup); err != nil {
		return fmt.Errorf("make a backup: %w", err)
	}
	if p.LogSource != p.Node {
		if err := removeFiles(p.Node.fsys, logDir); err != nil {
			return err
		}
		if err := copyDir(p.LogSource.fsys, raftlog.Dir(p.LogSource.Dir), p.Node.fsys, logDir, quorumstate.FileName); err != nil {
			return fmt.Errorf("take over the log of %s: %w", p.LogSource.Dir, err)
		}
	}
	if err := p.beginEpoch(e, o); err != nil {
		return fmt.Errorf("begin epoch %d: %w", p.Epoch, err)
	}
	return nil
}

// beginEpoch appends the first batch of the new epoch, and then records the leader in quorum-state.
// A node that starts between the two steps takes the epoch from its log.
func (p *Plan) beginEpoch(e env.Env, o raftlog.SegmentOptions) error {
	dir := raftlog.Dir(p.Node.Dir)
	s, err := raftlog.OpenSegments(e, dir, o)
	if err != nil {
		return err
	}
	metadataLog, err := loadAndVerify(e, dir, s)
	if err != nil {
		return errors.Join(err, s.Close())
	}
	if end := metadataLog.End(); end != p.LogSource.end() {
		err := fmt.Errorf("the log ends at offset %d of epoch %d, but the plan expects offset %d of epoch %d",
			end.Offset, end.Epoch, p.LogSource.EndOffset, p.LogSource.LastEpoch)
		return errors.Join(err, s.Close())
	}
	voters, id := voterset.New(p.Voter), p.Voter.Key.ID
	change, version := protocol.NewLeaderChangeMessage(), protocol.NewKRaftVersionRecord()
	change.LeaderId, version.KRaftVersion = id, voterset.MaxKRaftVersion
	change.Voters = []protocol.LeaderChangeMessageVoter{{VoterId: id}}
	change.GrantingVoters = change.Voters
	b, err := codec.ControlBatch(metadataLog.EndOffset(), p.Epoch, e.Now().UnixMilli(), change, version, voters.Record())
	if err == nil {
		err = metadataLog.AppendAsLeader(b, p.Epoch)
	}
	if err == nil {
		err = metadataLog.Flush()
	}
	if err = errors.Join(err, s.Close()); err != nil {
		return err
	}
	election := quorumstate.Election{Epoch: p.Epoch, LeaderID: id, Voted: voterset.ReplicaKey{ID: voterset.NoNode}}
	return quorumstate.Write(e.FS(), dir, election, voterset.MaxKRaftVersion, voters)
}

// loadAndVerify loads the log and reads everything else that a starting node reads, so that damaged
// files are found before the recovery appends anything.
func loadAndVerify(e env.Env, dir string, s raftlog.Segments) (*raftlog.Log, error) {
	metadataLog, err := raftlog.Load(e, dir, s)
	if err == nil {
		err = metadataLog.LoadHistory(voterset.NewHistory(nil))
	}
	if err == nil {
		_, err = quorumstate.Read(e.FS(), dir)
	}
	return metadataLog, err
}

// copyDir durably copies the files of a directory, except those named in skip. Each copy gets its
// final name only when it is complete.
func copyDir(sourceFS env.FS, source string, targetFS env.FS, target string, skip ...string) error {
	if err := targetFS.MkdirAll(target, 0o755); err != nil {
		return err
	}
	entries, err := sourceFS.ReadDir(source)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		name := entry.Name()
		leftover := strings.HasSuffix(name, snapshot.PartSuffix) || strings.HasSuffix(name, snapshot.DeletedSuffix)
		if !entry.IsDir() && !leftover && !slices.Contains(skip, name) {
			if err := copyFile(sourceFS, filepath.Join(source, name), targetFS, filepath.Join(target, name)); err != nil {
				return err
			}
		}
	}
	return errors.Join(targetFS.SyncDir(target), targetFS.SyncDir(filepath.Dir(target)))
}

func copyFile(sourceFS env.FS, source string, targetFS env.FS, target string) error {
	in, err := sourceFS.Open(source, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer in.Close()
	size, err := in.Size()
	if err != nil {
		return err
	}
	part := target + snapshot.PartSuffix
	if _, err := env.CopyToFile(targetFS, part, os.O_TRUNC, 0o644, io.NewSectionReader(in, 0, size)); err != nil {
		return err
	}
	return targetFS.Rename(part, target)
}

// removeFiles durably deletes the files in dir. A directory in it may be a backup, and stays.
func removeFiles(fsys env.FS, dir string) error {
	entries, err := fsys.ReadDir(dir)
	for _, entry := range entries {
		if !entry.IsDir() {
			err = errors.Join(err, fsys.Remove(filepath.Join(dir, entry.Name())))
		}
	}
	return errors.Join(err, fsys.SyncDir(dir))
}
