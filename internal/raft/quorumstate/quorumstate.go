package quorumstate

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/voterset"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Election is Kafka's ElectionState, the part of a node's state that must survive a crash: the
// epoch, the node's vote in it, and its leader.
type Election struct {
	Epoch    int32
	LeaderID int32               // voterset.NoNode if unknown
	Voted    voterset.ReplicaKey // the candidate that the node voted for; its ID is voterset.NoNode if there is none
}

// Initial is the state of a node that has never been in a quorum.
var Initial = Election{LeaderID: voterset.NoNode, Voted: voterset.ReplicaKey{ID: voterset.NoNode}}

// FileName is the name of the file in the metadata log's directory.
const FileName = "quorum-state"

// Read returns the stored election state, or Initial if the file does not exist.
func Read(fsys env.FS, logDir string) (Election, error) {
	d, err := readFile(fsys, logDir)
	if err != nil {
		return Initial, err
	}
	e := Election{Epoch: d.LeaderEpoch, LeaderID: d.LeaderId,
		Voted: voterset.ReplicaKey{ID: d.VotedId, DirectoryID: d.VotedDirectoryId}}
	if e.Epoch < 0 || e.LeaderID < voterset.NoNode || e.Voted.ID < voterset.NoNode {
		return Initial, fmt.Errorf("read %s: epoch %d, leader %d or vote for %d is out of range",
			filepath.Join(logDir, FileName), e.Epoch, e.LeaderID, e.Voted.ID)
	}
	return e, nil
}

// ReadStaticVoters returns the voters that the file lists under kraft.version 0. Only their ids are
// stored.
func ReadStaticVoters(fsys env.FS, logDir string) (*voterset.Set, error) {
	d, err := readFile(fsys, logDir)
	if err != nil {
		return nil, err
	}
	voters := make([]voterset.Voter, len(d.CurrentVoters))
	for i, v := range d.CurrentVoters {
		voters[i].Key.ID = v.VoterId
	}
	return voterset.New(voters...), nil
}

// readFile decodes the file. A missing file decodes as Initial.
func readFile(fsys env.FS, logDir string) (*protocol.QuorumStateData, error) {
	name := filepath.Join(logDir, FileName)
	d := protocol.NewQuorumStateData()
	b, err := env.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		d.LeaderId, d.LeaderEpoch, d.VotedId = Initial.LeaderID, Initial.Epoch, Initial.Voted.ID
		return d, nil
	}
	if err == nil {
		_, err = d.DecodeFile(b)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return d, nil
}

// Write replaces the file atomically and durably. Under kraft.version 0 the file also lists the
// voters.
func Write(fsys env.FS, logDir string, e Election, kraftVersion int16, voters *voterset.Set) error {
	d := protocol.NewQuorumStateData()
	d.LeaderId, d.LeaderEpoch, d.VotedId = e.LeaderID, e.Epoch, e.Voted.ID
	fileVersion := int16(1)
	if kraftVersion == 0 {
		fileVersion = 0
		d.CurrentVoters = []protocol.QuorumStateDataVoter{}
		for _, id := range voters.IDs() {
			d.CurrentVoters = append(d.CurrentVoters, protocol.QuorumStateDataVoter{VoterId: id})
		}
	} else if e.Voted.ID != voterset.NoNode {
		d.VotedDirectoryId = e.Voted.DirectoryID
	}
	b, err := d.EncodeFile(fileVersion)
	if err != nil {
		return err
	}
	name := filepath.Join(logDir, FileName)
	if err := env.WriteFileAtomic(fsys, name, b, 0o644); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

// HasVoted reports whether the node has voted in this epoch.
func (e Election) HasVoted() bool { return e.Voted.ID != voterset.NoNode }

// VotedFor reports whether the node voted for k. A vote that was stored without a directory id
// matches any directory.
func (e Election) VotedFor(k voterset.ReplicaKey) bool {
	return e.Voted.ID != voterset.NoNode && e.Voted.ID == k.ID &&
		(e.Voted.DirectoryID == uuid.Zero || e.Voted.DirectoryID == k.DirectoryID)
}
