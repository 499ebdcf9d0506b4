package txn

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

const lastUsableEpoch = math.MaxInt16 - 1

// stateOf returns a transactional id of producer 7, whose client has transaction version 2.
func stateOf(s status, epoch int16, changes ...func(*transaction)) transaction {
	t := transaction{producer: Producer{7, epoch}, previousID: 7, nextID: -1, lastEpoch: -1, timeoutMs: 10, status: s, startMs: 1, version: version2}
	if t.isOpen() {
		t.partitions = []Partition{{"t", 0}}
	}
	for _, change := range changes {
		change(&t)
	}
	return t
}

// Each row is a request that finds a transactional id in some state. Most come from zombies, or are retries.
func TestTransitions(t *testing.T) {
	initAs := func(id int64, epoch int16) transition {
		return func(t transaction, in input) (*transaction, error) {
			return t.initProducer(in, Producer{id, epoch}, 20)
		}
	}
	add := func(id int64, epoch int16, partition int32) transition {
		return func(t transaction, in input) (*transaction, error) {
			return t.addPartitions(in, Producer{id, epoch}, []Partition{{"t", partition}}, 0)
		}
	}
	endV1 := func(id int64, epoch int16, commit bool) transition {
		return func(t transaction, in input) (*transaction, error) { return t.endV1(in, Producer{id, epoch}, commit) }
	}
	endV2 := func(id int64, epoch int16, commit bool) transition {
		return func(t transaction, in input) (*transaction, error) { return t.endV2(in, Producer{id, epoch}, commit) }
	}
	fenceV1 := func(t transaction, in input) (*transaction, error) { in.level = 1; return t.fence(in) }
	complete := func(t transaction, in input) (*transaction, error) { return t.completed(in), nil }
	bumpedFrom4 := func(t *transaction) { t.lastEpoch = 4 }
	rotatedFrom6 := func(t *transaction) { t.previousID, t.lastEpoch = 6, lastUsableEpoch }
	const commit, abort = true, false
	const fenced, concurrent = "PRODUCER_FENCED", "CONCURRENT_TRANSACTIONS"
	const wrongID, wrongState = "INVALID_PRODUCER_ID_MAPPING", "INVALID_TXN_STATE"

	for _, c := range []struct {
		name string
		from transaction
		step transition
		want string // the next state, if there is one, and the error
	}{
		{"the first producer", unused, initAs(-1, -1), "Empty {8 0} previous=8 last=-1 start=-1 timeout=20 v0 [] NONE"},
		{"a producer whose id has expired", unused, initAs(7, 5), "Empty {8 0} previous=8 last=-1 start=-1 timeout=20 v0 [] NONE"},
		{"a successor", stateOf(completeCommit, 5, bumpedFrom4), initAs(-1, -1), "Empty {7 6} previous=7 last=-1 start=-1 timeout=20 v2 [] NONE"},
		{"a producer bumps its epoch", stateOf(empty, 5), initAs(7, 5), "Empty {7 6} previous=7 last=5 start=-1 timeout=20 v2 [] NONE"},
		{"it retries that", stateOf(empty, 5, bumpedFrom4), initAs(7, 4), "Empty {7 5} previous=7 last=4 start=-1 timeout=20 v2 [] NONE"},
		{"a zombie asks for its successor's epoch", stateOf(empty, 5), initAs(7, 4), fenced},
		{"an older zombie", stateOf(empty, 5, bumpedFrom4), initAs(7, 3), fenced},
		{"an epoch from the future", stateOf(empty, 5), initAs(7, 6), fenced},
		{"another producer id", stateOf(empty, 5), initAs(6, 5), fenced},
		{"another producer id aborts nothing", stateOf(ongoing, 5), initAs(6, lastUsableEpoch), fenced},
		{"a zombie of the previous producer id", stateOf(empty, 0, rotatedFrom6), initAs(6, 0), fenced},
		{"a retry of the change of id", stateOf(empty, 0, rotatedFrom6), initAs(6, lastUsableEpoch), "Empty {7 0} previous=7 last=32766 start=-1 timeout=20 v2 [] NONE"},
		{"a successor waits for the markers", stateOf(prepareCommit, 5), initAs(-1, -1), concurrent},
		{"a successor aborts", stateOf(ongoing, 5), initAs(-1, -1), "PrepareAbort {7 6} previous=7 last=5 start=1 timeout=10 v2 [{t 0}] " + concurrent},
		{"fencing before version 2", stateOf(ongoing, 5, bumpedFrom4), fenceV1, "PrepareAbort {7 6} previous=7 last=-1 start=1 timeout=10 v0 [{t 0}] NONE"},

		{"the first partition", stateOf(completeAbort, 5), add(7, 5, 1), "Ongoing {7 5} previous=7 last=-1 start=99 timeout=10 v0 [{t 1}] NONE"},
		{"a further partition", stateOf(ongoing, 5), add(7, 5, 1), "Ongoing {7 5} previous=7 last=-1 start=1 timeout=10 v0 [{t 0} {t 1}] NONE"},
		{"the same partition", stateOf(ongoing, 5), add(7, 5, 0), "NONE"},
		{"a zombie's partition", stateOf(ongoing, 5), add(7, 4, 1), fenced},
		{"another producer id's partition", stateOf(ongoing, 5), add(6, 5, 1), wrongID},
		{"a partition of no producer", unused, add(-1, -1, 1), wrongID},
		{"a partition before the markers", stateOf(prepareAbort, 5), add(7, 5, 1), concurrent},
		{"a zombie's partition before the markers", stateOf(prepareAbort, 5), add(7, 4, 1), fenced},

		{"v1 commits", stateOf(ongoing, 5), endV1(7, 5, commit), "PrepareCommit {7 5} previous=7 last=-1 start=1 timeout=10 v0 [{t 0}] NONE"},
		{"v1 aborts", stateOf(ongoing, 5), endV1(7, 5, abort), "PrepareAbort {7 5} previous=7 last=-1 start=1 timeout=10 v0 [{t 0}] NONE"},
		{"v1 zombie", stateOf(ongoing, 5), endV1(7, 4, commit), fenced},
		{"v1 without a transaction", stateOf(empty, 5), endV1(7, 5, abort), wrongState},
		{"v1 retries", stateOf(completeCommit, 5), endV1(7, 5, commit), "NONE"},
		{"v1 retries before the markers", stateOf(prepareCommit, 5), endV1(7, 5, commit), concurrent},
		{"v1 commits what was aborted", stateOf(completeAbort, 5), endV1(7, 5, commit), wrongState},
		{"v1 aborts what was committed", stateOf(prepareCommit, 5), endV1(7, 5, abort), wrongState},

		{"v2 commits", stateOf(ongoing, 5), endV2(7, 5, commit), "PrepareCommit {7 6} previous=7 last=5 start=1 timeout=10 v2 [{t 0}] NONE"},
		{"v2 commits nothing", stateOf(completeCommit, 5), endV2(7, 5, commit), "CompleteCommit {7 5} previous=7 last=-1 start=1 timeout=10 v2 [] " + wrongState},
		{"v2 aborts nothing", stateOf(completeCommit, 5), endV2(7, 5, abort), "PrepareAbort {7 6} previous=7 last=5 start=99 timeout=10 v2 [] NONE"},
		{"v2 retries", stateOf(completeCommit, 5), endV2(7, 4, commit), "NONE"},
		{"v2 retries before the markers", stateOf(prepareCommit, 5), endV2(7, 4, commit), concurrent},
		{"v2 commits what was aborted", stateOf(completeAbort, 5), endV2(7, 4, commit), fenced},
		{"v2 commits what is being aborted", stateOf(prepareAbort, 5), endV2(7, 4, commit), fenced},
		{"v2 commits what was aborted across the change of id", stateOf(completeAbort, 0, rotatedFrom6), endV2(6, lastUsableEpoch, commit), fenced},
		{"v2 aborts what was committed", stateOf(completeCommit, 5), endV2(7, 4, abort), wrongState},
		{"v2 ends the previous transaction late", stateOf(ongoing, 5), endV2(7, 4, abort), fenced},
		{"v2 zombie after its successor's start", stateOf(empty, 5), endV2(7, 4, abort), fenced},
		{"v2 older zombie", stateOf(completeCommit, 5), endV2(7, 3, commit), fenced},
		{"v2 older zombie before the markers", stateOf(prepareCommit, 5), endV2(7, 3, commit), fenced},
		{"v2 with another producer id", stateOf(completeCommit, 5), endV2(6, 4, commit), wrongID},
		{"v2 retries across the change of id", stateOf(completeCommit, 0, rotatedFrom6), endV2(6, lastUsableEpoch, commit), "NONE"},
		{"v2 ends late across the change of id", stateOf(ongoing, 0, rotatedFrom6), endV2(6, lastUsableEpoch, commit), fenced},
		{"v2 with an id before the previous", stateOf(completeCommit, 0, rotatedFrom6), endV2(5, lastUsableEpoch, commit), wrongID},

		{"the markers are written", stateOf(prepareCommit, 5), complete, "CompleteCommit {7 5} previous=7 last=-1 start=1 timeout=10 v2 [] NONE"},
		{"only version 2 changes the id at the end", stateOf(prepareAbort, 5, func(t *transaction) { t.version, t.nextID = 0, 9 }), complete,
			"CompleteAbort {7 5} previous=7 last=-1 start=1 timeout=10 v0 [] NONE"},
	} {
		next, err := c.step(c.from, input{nowMs: 99, level: version2, newID: 8})
		got := kerr.Name(kerr.Code(err))
		if next != nil {
			got = fmt.Sprintf("%v %v previous=%d last=%d start=%d timeout=%d v%d %v %s",
				next.status, next.producer, next.previousID, next.lastEpoch, next.startMs, next.timeoutMs, next.version, next.partitions, got)
		}
		if got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
		}
	}
}

func TestStoredTransactions(t *testing.T) {
	unsorted := func(t *transaction) { t.partitions = []Partition{{"u", 0}, {"t", 1}} }
	for name, c := range map[string]struct {
		value []byte
		want  string
	}{
		"partitions in any order":      {stateOf(prepareCommit, 5, unsorted).encode(2), "v2 [{t 1} {u 0}] false"},
		"partitions after the markers": {stateOf(completeCommit, 5, unsorted).encode(2), "v2 [] false"},
		"feature level 0":              {stateOf(ongoing, 5).encode(0), "v0 [{t 0}] false"},
		"a negative status":            {stateOf(-1, 5).encode(2), "v0 [] true"},
		"an unknown status":            {stateOf(completeAbort+1, 5).encode(2), "v0 [] true"},
		"a cut value":                  {stateOf(ongoing, 5).encode(2)[:9], "v0 [] true"},
	} {
		decoded, err := decodeTransaction(c.value)
		if got := fmt.Sprintf("v%d %v %t", decoded.version, decoded.partitions, err != nil); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestTheNextCoordinatorRecognizesARetriedBumpOfTheEpoch(t *testing.T) {
	in := input{level: version2, newID: 8}
	for _, epoch := range []int16{5, lastUsableEpoch} {
		bumped, _ := stateOf(completeAbort, epoch).initProducer(in, Producer{7, epoch}, 20)
		loaded, _ := decodeTransaction(bumped.encode(version2))
		if again, err := loaded.initProducer(in, Producer{7, epoch}, 20); err != nil || again.producer != bumped.producer {
			t.Errorf("the retry from epoch %d gets %+v and %v, want %v", epoch, again, err, bumped.producer)
		}
	}
}

func TestOnlyAnEmptyStateStoresNoListOfPartitions(t *testing.T) {
	for _, s := range []status{empty, completeCommit} {
		v := protocol.NewTransactionLogValue()
		if err := coordinator.DecodeValue(v, stateOf(s, 5).encode(2)); err != nil || (v.TransactionPartitions == nil) != (s == empty) {
			t.Errorf("%v: %#v, %v", s, v.TransactionPartitions, err)
		}
	}
}

// The write of the next state may be refused. A list with room to spare would then keep the new partition, and lose an old one.
func TestAnAdditionLeavesTheStoredListAlone(t *testing.T) {
	stored := stateOf(ongoing, 5)
	stored.partitions = slices.Grow([]Partition{{"t", 1}, {"t", 2}}, 2)
	next, err := stored.addPartitions(input{level: version2}, stored.producer, []Partition{{"t", 0}}, version2)
	if err != nil || len(next.partitions) != 3 || !slices.Equal(stored.partitions, []Partition{{"t", 1}, {"t", 2}}) {
		t.Errorf("the stored list is %v, and the next state %v: %v", stored.partitions, next, err)
	}
}
