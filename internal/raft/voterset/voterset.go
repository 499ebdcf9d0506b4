package voterset

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// NoNode is the node id that stands for no leader or no vote.
const NoNode int32 = -1

// ReplicaKey identifies one replica of the metadata log by node and directory, so that a node with
// a new disk is a new replica (KIP-853). A zero DirectoryID means unknown, as for static voters.
type ReplicaKey struct {
	ID          int32
	DirectoryID uuid.UUID
}

// String returns "id/directory", or only the id if the directory is unknown.
func (k ReplicaKey) String() string {
	if k.DirectoryID == uuid.Zero {
		return fmt.Sprint(k.ID)
	}
	return fmt.Sprintf("%d/%s", k.ID, k.DirectoryID)
}

// Voter is a member of the voter set.
type Voter struct {
	Key       ReplicaKey
	Endpoints []Endpoint // the first is the one that other voters connect to
	// MinKRaft and MaxKRaft bound the levels of kraft.version that the voter supports.
	MinKRaft, MaxKRaft int16
}

// MaxKRaftVersion is the highest level of kraft.version that Ottla supports.
const MaxKRaftVersion int16 = 1

// Set is Kafka's VoterSet: the voters as of one offset, sorted by id. It is immutable, and nil is
// the empty set.
type Set struct {
	voters []Voter
}

// New returns the set of the given voters.
func New(voters ...Voter) *Set {
	s := &Set{voters: slices.Clone(voters)}
	slices.SortFunc(s.voters, func(a, b Voter) int { return int(a.Key.ID) - int(b.Key.ID) })
	return s
}

// All returns the voters in id order. The caller must not modify the slice.
func (s *Set) All() []Voter {
	if s == nil {
		return nil
	}
	return s.voters
}

// Len returns the number of voters.
func (s *Set) Len() int { return len(s.All()) }

// IDs returns the voters' ids in ascending order.
func (s *Set) IDs() []int32 {
	ids := make([]int32, s.Len())
	for i, v := range s.All() {
		ids[i] = v.Key.ID
	}
	return ids
}

// Get returns the voter with the given id, or nil.
func (s *Set) Get(id int32) *Voter {
	for i := range s.All() {
		if s.voters[i].Key.ID == id {
			return &s.voters[i]
		}
	}
	return nil
}

// Contains reports whether a replica is a voter. A voter whose directory is unknown is matched by
// id alone.
func (s *Set) Contains(k ReplicaKey) bool {
	v := s.Get(k.ID)
	return v != nil && (v.Key.DirectoryID == uuid.Zero || v.Key.DirectoryID == k.DirectoryID)
}

// Update returns the set with the entry of v replaced, and whether that changed anything. It never
// adds a voter.
func (s *Set) Update(v Voter) (*Set, bool) {
	if !s.Contains(v.Key) || s.Get(v.Key.ID).equal(v) {
		return s, false
	}
	return s.With(v), true
}

func (v *Voter) equal(other Voter) bool {
	return v.Key == other.Key && v.MinKRaft == other.MinKRaft && v.MaxKRaft == other.MaxKRaft &&
		sameEndpoints(v.Endpoints, other.Endpoints)
}

// With returns the set with v added, in place of any voter that has the same id.
func (s *Set) With(v Voter) *Set { return New(append(s.Except(v.Key.ID), v)...) }

// Except returns all voters except the one with the given id.
func (s *Set) Except(id int32) []Voter {
	return slices.DeleteFunc(slices.Clone(s.All()), func(v Voter) bool { return v.Key.ID == id })
}

// Keys returns the voters' replica keys in id order.
func (s *Set) Keys() []ReplicaKey {
	keys := make([]ReplicaKey, s.Len())
	for i, v := range s.All() {
		keys[i] = v.Key
	}
	return keys
}

// IsOnlyVoter reports whether k is the only voter.
func (s *Set) IsOnlyVoter(k ReplicaKey) bool { return s.Len() == 1 && s.Contains(k) }

// String lists the voters with their endpoints.
func (s *Set) String() string {
	items := make([]string, s.Len())
	for i, v := range s.All() {
		items[i] = fmt.Sprintf("%s %v", v.Key, v.Endpoints)
	}
	return strings.Join(items, ", ")
}

// Record returns the set as the control record that stores it.
func (s *Set) Record() *protocol.VotersRecord {
	r := protocol.NewVotersRecord()
	for _, v := range s.All() {
		rv := protocol.VotersRecordVoter{VoterId: v.Key.ID, VoterDirectoryId: v.Key.DirectoryID}
		for _, e := range v.Endpoints {
			rv.Endpoints = append(rv.Endpoints, protocol.VotersRecordEndpoint{Name: e.Name, Host: e.Host, Port: e.Port})
		}
		rv.KRaftVersionFeature.MinSupportedVersion, rv.KRaftVersionFeature.MaxSupportedVersion = v.MinKRaft, v.MaxKRaft
		r.Voters = append(r.Voters, rv)
	}
	return r
}

// FromRecord returns the set that a control record stores.
func FromRecord(r *protocol.VotersRecord) *Set {
	var out []Voter
	for _, rv := range r.Voters {
		v := Voter{
			Key:      ReplicaKey{rv.VoterId, rv.VoterDirectoryId},
			MinKRaft: rv.KRaftVersionFeature.MinSupportedVersion, MaxKRaft: rv.KRaftVersionFeature.MaxSupportedVersion,
		}
		for _, e := range rv.Endpoints {
			v.Endpoints = append(v.Endpoints, Endpoint{e.Name, e.Host, e.Port})
		}
		out = append(out, v)
	}
	return New(out...)
}
