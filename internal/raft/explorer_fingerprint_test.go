package raft

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"testing"
)

// Two states with one fingerprint count as one, so a forgotten field would hide histories. The fingerprint
// therefore takes every field that it can reach from coveredFields, except those in excludedFields.

// coveredFields are the fields of Quorum that the fingerprint reads by reflection.
var coveredFields = []string{
	"history", "accumulator", "election", "leaderEndpoints", "state", "highWatermark", "listeners", "deliverPosted",
	"parkedFetches", "started", "stopping", "stopped", "isFounder", "openedWithLoss",
}

// The reasons that several fields share.
const (
	isConstant  = "it never changes"
	isReport    = "only logs, metrics and other goroutines read it"
	isTiming    = "it only decides when a timer fires, and the explorer tries every order"
	isRouting   = "it only chooses an address, and the explorer routes by node id"
	isScratch   = "it holds nothing between two events"
	isInMachine = "machine.fingerprint adds what matters of it"
)

// excludedFields gives the reason for each field that reflection leaves out.
var excludedFields = map[string]string{
	"Quorum.env": isConstant, "Quorum.logger": isConstant, "Quorum.queue": isConstant, "Quorum.net": isConstant,
	"Quorum.cfg": isInMachine, "Quorum.raftLog": isInMachine, "Quorum.highWatermarkFile": isInMachine,
	"Quorum.generation": isInMachine, "Quorum.timers": isInMachine,
	"Quorum.votesSinceLeader": isTiming, "unattachedState.standsByUntil": isTiming,
	"Quorum.retentionTimer": isTiming, "Quorum.bootstrapCursor": isRouting, "Quorum.fetchesInFlight": isRouting,
	"Quorum.currentEvent": isScratch, "Quorum.diagnostics": isReport, "Quorum.loggedLeader": isReport,
	"Quorum.reportedEarlierFollowers": isReport,
	"Quorum.steps":                    isReport, "Quorum.view": isReport, "Quorum.highWatermarkAtJoin": isReport,
	"Quorum.leaderReport": isReport, "Quorum.listenerLag": isReport, "Quorum.CommitLatency": isReport, "Quorum.Counters": isReport,
	"Quorum.uncommitted": "it is a cache of the log's end, and what the listener gets from it is checked",
	"Quorum.lastChecked": "it is a copy of the election and the high watermark",
	"Quorum.wasVoter":    "only auto-join reads it, which is off",

	"History.mu": isScratch, "batchAccumulator.mu": isScratch, "batchAccumulator.spareBuilders": isScratch,
	"batchAccumulator.values": isScratch, "batchAccumulator.valueEnds": isScratch,
	"batchAccumulator.epoch":      "it equals the election's while the accumulator is open",
	"batchAccumulator.nextOffset": "it equals the log end offset while the accumulator is open",
	"listenerContext.listener":    isConstant, "listenerContext.recordListener": isConstant,
	"Voter.Endpoints": isConstant,

	"followerState.hasFetched": isTiming, "followerState.leaderResigned": isTiming, "followerState.conn": isTiming,
	"followerState.altAddress": isRouting, "followerState.failures": isInMachine, "discovery.failures": isTiming,
	"followerState.failedAddress": isRouting,
	"discovery.inFlight":          isInMachine, "leaderState.observers": isInMachine, "replicaState.endOffset": isInMachine,
	"snapshotDownload.file":             "a snapshot arrives in one chunk",
	"resignedState.preferredSuccessors": isTiming,
	"leaderState.grantingVoters":        isReport, "leaderState.fetchedVoters": isTiming,
	"leaderState.reportedVoters":   "only an upgrade of kraft.version reads it, which is not explored",
	"replicaState.lastFetchWallMs": isInMachine, "replicaState.lastCaughtUpWallMs": isInMachine,
	"replicaState.leaderEndAtFetch": "it only lets a new voter count as caught up sooner",
	"replicaState.acknowledged":     isTiming,
}

func TestFingerprintKnowsEveryField(t *testing.T) {
	for field := range reflect.TypeFor[Quorum]().Fields() {
		if slices.Contains(coveredFields, field.Name) == (excludedFields["Quorum."+field.Name] != "") {
			t.Errorf("Quorum.%s must be either in coveredFields, or in excludedFields with a reason", field.Name)
		}
	}
}

// fingerprint returns a text that is equal for two machines only if no input can tell them apart. n is what
// was observed of m.
func (m *machine) fingerprint(n *nodeState) string {
	q := m.q
	b := fmt.Appendf(nil, "%d %d %s %s %d %v %d", n.id, n.lostDisks, n.log, n.delivered, m.log.start, q.raftLog.Snapshots(), q.storedHighWatermark())
	for _, name := range coveredFields {
		b = appendValue(b, reflect.ValueOf(q).Elem().FieldByName(name))
	}
	for _, request := range n.requests {
		b = fmt.Appendf(b, " %p", request)
	}
	if c := m.deferred; c != nil {
		b = fmt.Appendf(b, " %p %t", c.request, c.generation == q.generation)
	}
	b = strconv.AppendBool(b, slices.ContainsFunc(m.timers, func(t *machineTimer) bool {
		return t.fn != nil && slices.Contains(roleTimers, t.name)
	}))
	switch s := q.state.(type) {
	case *followerState:
		b = strconv.AppendBool(b, m.startedAsObserver() && s.failures > 0)
	case *leaderState:
		// An offset up to the high watermark commits nothing, and an observer matters only if it can be added.
		for _, r := range s.voterStates {
			b = fmt.Appendf(b, " %d", max(r.endOffset, q.highWatermark, 0))
		}
		for id := int32(1); id <= maxExploredNodes && m.bound.adds > 0; id++ {
			for lostDisks := range m.bound.wipes + 1 {
				if key := (ReplicaKey{ID: id, DirectoryID: exploredDirectory(id, lostDisks)}); q.isCaughtUp(s, key) {
					b = fmt.Appendf(b, " %v %d", key, max(s.observers[key].endOffset, q.highWatermark))
				}
			}
		}
	case *unattachedState, *prospectiveState, *candidateState, *resignedState:
	}
	return string(b)
}

// appendValue appends a value and all that it points to.
func appendValue(b []byte, v reflect.Value) []byte {
	b = append(b, '(')
	switch kind := v.Kind(); {
	case v.CanInt():
		b = strconv.AppendInt(b, v.Int(), 10)
	case v.CanUint():
		b = strconv.AppendUint(b, v.Uint(), 10)
	case kind == reflect.Bool:
		b = strconv.AppendBool(b, v.Bool())
	case kind == reflect.String:
		b = append(b, v.String()...)
	case kind == reflect.Array && v.Type().Elem().Kind() == reflect.Uint8:
		b = append(b, byte(v.Index(0).Uint()), byte(v.Index(1).Uint())) // see exploredDirectory
	case kind == reflect.Slice:
		for i := range v.Len() {
			b = appendValue(b, v.Index(i))
		}
	case kind == reflect.Map:
		b = appendMap(b, v)
	case kind == reflect.Struct:
		for _, i := range includedFields(v.Type()) {
			b = appendValue(b, v.Field(i))
		}
	case kind != reflect.Pointer && kind != reflect.Interface:
		panic(fmt.Sprintf("inconclusive: the fingerprint cannot read a %v; exclude its field with a reason", v.Type()))
	case !v.IsNil():
		b = append(b, v.Elem().Type().String()...)
		b = appendValue(b, v.Elem())
	}
	return append(b, ')')
}

func appendMap(b []byte, v reflect.Value) []byte {
	var entries []string
	for key, value := range v.Seq2() {
		entries = append(entries, string(appendValue(appendValue(nil, key), value)))
	}
	slices.Sort(entries)
	for _, entry := range entries {
		b = append(b, entry...)
	}
	return b
}

var includedFieldsByType = map[reflect.Type][]int{}

// includedFields returns the indexes of a struct's fields that are not excluded.
func includedFields(t reflect.Type) []int {
	indexes, isKnown := includedFieldsByType[t]
	if !isKnown {
		for field := range t.Fields() {
			if excludedFields[t.Name()+"."+field.Name] == "" {
				indexes = append(indexes, field.Index[0])
			}
		}
		includedFieldsByType[t] = indexes
	}
	return indexes
}
