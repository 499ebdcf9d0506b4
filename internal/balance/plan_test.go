package balance

import (
	"fmt"
	"slices"
	"testing"
)

func expect(t *testing.T, what string, got any, want string) {
	t.Helper()
	if fmt.Sprint(got) != want {
		t.Errorf("%s: got %v, want %s", what, got, want)
	}
}

func column(loads []Load, of func(Load) int) (values []int) {
	for _, l := range loads {
		values = append(values, of(l))
	}
	return values
}

func replicaCounts(l Load) int { return l.Replicas }

func on(partitions int, ids ...int32) [][]int32 { return slices.Repeat([][]int32{ids}, partitions) }

func TestLeadersAreEvenedOutWithoutCopies(t *testing.T) {
	// Broker 1 shares no partition with broker 4, so leaderships must pass through the others.
	c := &Cluster{Brokers: newBrokers(0, "", "", "", "")}
	c.addTopic(slices.Concat(on(3, 1, 2), on(2, 2, 3), on(2, 3, 4), on(1, 4, 3)), sized(gb))
	o := Defaults()
	o.Goals = GoalLeaders
	plan := Plan(c, o)
	expect(t, "leaders", column(plan.After, func(l Load) int { return l.Leaders }), "[2 2 2 2]")
	expect(t, "bytes", plan.Bytes(), "0")
}

func TestOneSmallCopyEvensOutLeadersBetweenSeparateGroups(t *testing.T) {
	c := &Cluster{Brokers: newBrokers(0, "a", "b", "c", "a", "b", "c")}
	c.addTopic(slices.Concat(on(31, 1, 2, 3), on(29, 4, 5, 6)), sized(gb))
	c.addTopic(slices.Concat(on(3, 1, 2, 3), on(2, 4, 5, 6)), sized(mb))
	plan := Plan(c, Defaults())
	expect(t, "most leaders", slices.Max(column(plan.After, func(l Load) int { return l.Leaders })), "11")
	expect(t, "MiB copied", plan.Bytes()/mb, "1")
}

func TestSharesFollowCapacity(t *testing.T) {
	c := &Cluster{Brokers: newBrokers(100*gb, "", "", "")}
	c.Brokers[2].Dirs = append(c.Brokers[2].Dirs, Dir{Path: "/more", Capacity: 100 * gb})
	c.addTopic(on(40, 1), sized(gb))
	plan := Plan(c.measure(), Defaults())
	expect(t, "replicas", column(plan.After, replicaCounts), "[10 10 20]")
	expect(t, "directories", plan.After[2].DirBytes, fmt.Sprint([]int64{10 * gb, 10 * gb}))
	expect(t, "GiB copied", plan.Bytes()/gb, "30")
}

func TestAVolumeThatBrokersShareFillsNoFurther(t *testing.T) {
	c := &Cluster{Brokers: newBrokers(100*gb, "", "")}
	for i := range c.Brokers {
		c.Brokers[i].Dirs[0].Volume, c.Brokers[i].Dirs[0].Used = "one", 80*gb
	}
	c.addTopic(on(10, 1), sized(gb))
	plan := Plan(c.measure(), Defaults())
	expect(t, "replicas", column(plan.After, replicaCounts), "[5 5]")
	c.Topics[0].Factor = 2
	expect(t, "a second copy", Plan(c, Defaults()).Blocked[0].Cause, TooLittleSpace.String())
}

func TestConcentratedTopicsAreSpreadBySwaps(t *testing.T) {
	c := &Cluster{Brokers: newBrokers(0, "", "")}
	c.addTopic(on(8, 1), sized(gb))
	c.addTopic(on(8, 2), sized(gb))
	plan := Plan(c, Defaults())
	expect(t, "replicas", column(plan.After, replicaCounts), "[8 8]")
	expect(t, "moves", fmt.Sprint(len(plan.Moves), " to ", plan.Moves[0].Reason), "8 to "+ReasonTopics.String())
}

func TestRacksAreRepaired(t *testing.T) {
	c := &Cluster{Brokers: newBrokers(0, "a", "a", "a", "b", "b")}
	c.addTopic(on(1, 1, 2, 3, 4), sized(gb))
	crowding, _ := c.crowding(Plan(c, Defaults()).Moves[0].To)
	expect(t, "two in each rack", crowding, "8")
}

func TestAFullVolumeIsRelievedWithRoomToGrow(t *testing.T) {
	c := &Cluster{Brokers: newBrokers(100*gb, "", "")}
	c.Brokers[0].Dirs[0].Used = 70 * gb
	c.addTopic(slices.Concat(on(20, 1), on(20, 2)), sized(gb))
	plan := Plan(c.measure(), Defaults())
	expect(t, "reason", plan.Moves[0].Reason, ReasonSpace.String())
	expect(t, "replicas", column(plan.After, replicaCounts), "[11 29]")
}

func TestBrokersWithoutRoomAreNamed(t *testing.T) {
	for _, x := range []struct {
		capacity, used int64
		replicas       string
		cramped        string
	}{
		{100 * gb, 0, "[20 20]", "[]"},
		{100 * gb, 75 * gb, "[35 5]", "[2]"},
		{100 * gb, 90 * gb, "[40 0]", "[2]"},
		{gb / 2, 0, "[40 0]", "[2]"},
	} {
		c := &Cluster{Brokers: newBrokers(100*gb, "", "")}
		c.Brokers[1].Dirs[0].Capacity, c.Brokers[1].Dirs[0].Used = x.capacity, x.used
		c.addTopic(on(40, 1), sized(gb))
		plan := Plan(c.measure(), Defaults())
		expect(t, "replicas", column(plan.After, replicaCounts), x.replicas)
		expect(t, "cramped", plan.Cramped, x.cramped)
	}
}

func TestTheControllersOwnSpreadOfATopicIsLeftAlone(t *testing.T) {
	c := &Cluster{Brokers: newBrokers(0, make([]string, 13)...)}
	for first := range int32(13) {
		a, b := []int32{first%13 + 1, (first+1)%13 + 1, (first+2)%13 + 1}, (first+3)%13+1
		c.addTopic([][]int32{a, {a[1], a[2], b}}, sized(gb))
	}
	expect(t, "bytes", Plan(c, Defaults()).Bytes(), "0")
}

func TestDriftWithinTheToleranceMovesNothing(t *testing.T) {
	c := &Cluster{Brokers: newBrokers(0, "", "")}
	c.addTopic(slices.Concat(on(100, 1), on(100, 2)), sized(gb))
	c.Topics[0].Partitions[0].Size = 10 * gb
	expect(t, "moves at 4%", len(Plan(c, Defaults()).Moves), "0")
	c.Topics[0].Partitions[0].Size = 13 * gb
	expect(t, "within half the tolerance from 6%", spread(Plan(c, Defaults()).After, func(l Load) int64 {
		return l.Bytes
	}) <= 2.5, "true")
}

func TestALowerFactorKeepsTheLeaderAndTheReplicasInSync(t *testing.T) {
	c := &Cluster{Brokers: newBrokers(0, "", "", "")}
	topic := c.addTopic(on(2, 1, 2, 3), sized(gb))
	topic.Factor, topic.Partitions[0].Replicas[1].OutOfSync, topic.Partitions[1].Replicas[2].OutOfSync = 2, true, true
	moves := Plan(c, Options{MaxFill: 1}).Moves
	expect(t, "replicas", [][]int32{Brokers(moves[0].To), Brokers(moves[1].To)}, "[[1 3] [1 2]]")
}

func TestBatches(t *testing.T) {
	brokers := newBrokers(100*gb, "", "", "")
	move := func(partition, from, to int32, size int64) Move {
		return Move{Topic: "a", Partition: partition, Leader: from, Size: size, From: []Replica{{Broker: from}},
			To: []Replica{{Broker: to}}}
	}
	moves := []Move{move(0, 1, 2, 50*gb), move(1, 1, 3, gb), move(2, 3, 2, 45*gb), move(3, 2, 3, gb)}
	batch := func(l Limits) (partitions []int32) {
		l.MaxFill = 0.85
		batch, rest := NextBatch(brokers, moves, l)
		for _, m := range batch {
			partitions = append(partitions, m.Partition)
		}
		expect(t, "all moves", len(batch)+len(rest), "4")
		return partitions
	}
	expect(t, "by space", batch(Limits{}), "[0 1 3]")
	expect(t, "by count", batch(Limits{Moves: 2}), "[0 1]")
	expect(t, "by copies", batch(Limits{BrokerCopies: 1}), "[0 3]")
	expect(t, "by bytes", batch(Limits{BrokerBytes: 10 * gb}), "[0 3]")
	brokers[2].Health, brokers[1].Dirs[0].Cordoned = Down, true
	expect(t, "without targets", batch(Limits{}), "[]")

	relocation := move(4, 5, 5, gb)
	relocation.To[0].Dir = 1
	expect(t, "throttles", ThrottlesFor([]Move{moves[1], relocation, moves[0]}), "{[1 2 3] [5] [{a [0:1 1:1] [0:2 1:3]}]}")
}
