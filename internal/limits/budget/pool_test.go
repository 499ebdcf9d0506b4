package budget

import (
	"testing"

	"github.com/ottla-io/ottla/internal/env/sim"
)

const testMemory, step = 512 << 20, 64 << 10

func newTestPool() *Pool {
	return NewPool(sim.NewWorld(1, sim.Options{}).NewNode("n"), testMemory, [KindCount]int64{}, nil)
}

// leak adds state until it is refused, and returns how much.
func leak(b *Budget, s Standing) (bytes int64) {
	for ; b.Fits(s, step); bytes += step {
		b.Add(step)
	}
	return bytes
}

func TestOneKindMayUseAThirdOfTheMemoryAndLeavesRoomForTheOthers(t *testing.T) {
	for _, leaking := range []Kind{Groups, Transactions} {
		p := newTestPool()
		for k := range KindCount {
			p.Of(k).Add(testMemory / 25)
		}
		leak(p.Of(leaking), New)
		for k := range KindCount {
			if k != leaking && !p.Of(k).Fits(New, testMemory/50) {
				t.Errorf("a leak of %s leaves %s a limit of %d", leaking, k, p.Of(k).Limit())
			}
		}
		if alone := leak(newTestPool().Of(leaking), New); alone < testMemory/3 {
			t.Errorf("%s alone may use %d bytes", leaking, alone)
		}
	}
}

func TestTheLastOfThreeBrokersCanLoadWhatAllHaveAdmitted(t *testing.T) {
	p := newTestPool()
	p.replicas = ReplicasOf(func(string) int64 { return 3 })
	groups, ids := leak(p.Of(Groups), New), leak(p.Of(Transactions), New)
	if 3*(groups+ids) > testMemory*3/4 || min(groups, ids) < testMemory/8 {
		t.Errorf("one broker admits %d bytes of groups and %d of transactional ids", groups, ids)
	}
	if got, err := DecodeUsage(p.Usage().Encode()); got != p.Usage() || err != nil {
		t.Errorf("the decoded usage is %+v: %v", got, err)
	}
}

func TestLeaksOfAllKindsStayWithinTheMemoryAndKnownClientsGoOn(t *testing.T) {
	for first := range KindCount {
		p, total := newTestPool(), int64(0)
		for _, s := range []Standing{New, Established} {
			for i := range KindCount {
				k := (first + i) % KindCount
				bytes := leak(p.Of(k), s)
				if bytes < testMemory/floorDivisor/5 {
					t.Errorf("after a leak of %s, %s of standing %d get %d bytes", first, k, s, bytes)
				}
				total += bytes
			}
		}
		if total > testMemory*7/10 {
			t.Errorf("after a leak of %s, all kinds use %d bytes", first, total)
		}
	}
}

func TestALimitThatRisesAndFallsGivesKnownClientsNoMore(t *testing.T) {
	p := newTestPool()
	for range 10 {
		p.Of(Groups).Add(testMemory / 10)
		leak(p.Of(Producers), Established)
		p.Of(Groups).Add(-testMemory / 10)
		leak(p.Of(Producers), Established)
	}
	if used, limit := p.Of(Producers).Used(), p.Of(Producers).Limit(); used > limit+limit/4 {
		t.Errorf("%d bytes are used, with a limit of %d", used, limit)
	}
}

func TestALimitThatIsSetIgnoresTheOtherKinds(t *testing.T) {
	p := newTestPool()
	leak(p.Of(Producers), New)
	groups := p.Of(Groups)
	groups.SetLimit(testMemory)
	if bytes := leak(groups, New); bytes != testMemory {
		t.Errorf("groups got %d bytes", bytes)
	}
	groups.SetLimit(100 * step)
	if groups.Fits(New, 1) || leak(groups, Established) != 25*step {
		t.Errorf("after the limit was lowered, groups use %d bytes", groups.Used())
	}
	groups.SetLimit(-1)
	if got, want := groups.Limit(), (Usage{Memory: testMemory, Used: p.Usage().Used}).Limit(Groups); got != want {
		t.Errorf("the limit is %d, and the default is %d", got, want)
	}
}

func TestFailover(t *testing.T) {
	all := []int32{1, 2, 3}
	partitions := []Partition{
		{Kind: Transactions, Leader: 1, Replicas: all, InSync: all},
		{Kind: Transactions, Leader: 2, Replicas: []int32{2, 1, 3}, InSync: all},
		{Kind: Transactions, Leader: 2, Replicas: []int32{2, 3, 1}, InSync: all},
		{Kind: Transactions, Leader: 3, Replicas: []int32{3, 1, 2}, InSync: all},
		{Kind: Transactions, Leader: 3, Replicas: []int32{3, 2, 1}, InSync: []int32{3, 1}},
		{Kind: Groups, Leader: 2, Replicas: []int32{2, 1}, InSync: []int32{2}},
	}
	u := Usage{Memory: testMemory, Used: [KindCount]int64{Transactions: 100, Groups: 7}}
	u.Apportion(partitions, 1)
	if got := u.AfterFailover(partitions, 1, 2).Used; got != [KindCount]int64{Transactions: 200, Groups: 7} {
		t.Errorf("without broker 2: %v", got)
	}
	if got := u.AfterWorstFailover(partitions, 1, Transactions).Used[Transactions]; got != 300 {
		t.Errorf("the worst failover brings the state to %d", got)
	}
	if got, err := DecodeUsage(append(u.Encode(), 1)); got != u || err != nil {
		t.Errorf("the decoded usage is %+v: %v", got, err)
	}
	if _, err := DecodeUsage(u.Encode()[1:]); err == nil {
		t.Error("a short report is accepted")
	}
}
