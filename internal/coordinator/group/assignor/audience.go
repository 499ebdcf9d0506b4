package assignor

import (
	"encoding/binary"
	"maps"
	"slices"
)

// audience is the topics that exactly the same members subscribe to. Both lists are sorted.
type audience struct {
	topics  []string
	members []int
}

// audiences groups the topics by their subscribers, in the order of each group's first topic. It reads a
// slice that several members share only once: 2,000 members with one pattern over 20,000 topics
// cost 22,000 steps, and not 40 million.
func audiences(members []Member) (all []*audience) {
	listsByTopic, membersByList := subscriptionLists(members)
	byLists, byMembers := map[string]*audience{}, map[string]*audience{}
	for _, topic := range slices.Sorted(maps.Keys(listsByTopic)) {
		lists := keyOf(listsByTopic[topic])
		if byLists[lists] == nil {
			var subscribers []int
			for _, list := range listsByTopic[topic] {
				subscribers = append(subscribers, membersByList[list]...)
			}
			slices.Sort(subscribers)
			subscribers = slices.Compact(subscribers)
			key := keyOf(subscribers)
			if byMembers[key] == nil {
				byMembers[key] = &audience{members: subscribers}
				all = append(all, byMembers[key])
			}
			byLists[lists] = byMembers[key]
		}
		a := byLists[lists]
		a.topics = append(a.topics, topic)
	}
	return all
}

// subscriptionLists numbers the distinct slices of topics that the members have.
func subscriptionLists(members []Member) (listsByTopic map[string][]int, membersByList [][]int) {
	type slice struct {
		start  *string
		length int
	}
	listsByTopic, numbers := map[string][]int{}, map[slice]int{}
	for i, m := range members {
		for _, topics := range [...][]string{m.Topics, m.Matched} {
			if len(topics) == 0 {
				continue
			}
			identity := slice{&topics[0], len(topics)}
			list, isKnown := numbers[identity]
			if !isKnown {
				list = len(membersByList)
				numbers[identity] = list
				membersByList = append(membersByList, nil)
				for _, topic := range topics {
					listsByTopic[topic] = append(listsByTopic[topic], list)
				}
			}
			membersByList[list] = append(membersByList[list], i)
		}
	}
	return listsByTopic, membersByList
}

func keyOf(numbers []int) string {
	var key []byte
	for _, n := range numbers {
		key = binary.AppendUvarint(key, uint64(n))
	}
	return string(key)
}
