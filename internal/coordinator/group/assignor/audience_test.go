package assignor

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
)

func TestAudiences(t *testing.T) {
	matched := []string{"a", "b", "c"}
	got := audiences([]Member{
		{Matched: matched},
		{Topics: []string{"b", "d"}, Matched: matched},
		{Topics: []string{"c"}},
		{},
		{Topics: matched[:1]},
		{Topics: []string{"a"}},
	})
	want := []*audience{
		{[]string{"a"}, []int{0, 1, 4, 5}}, {[]string{"b"}, []int{0, 1}}, {[]string{"c"}, []int{0, 1, 2}}, {[]string{"d"}, []int{1}},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	got = audiences([]Member{{Matched: matched}, {Topics: []string{"b"}, Matched: matched}})
	if want := []*audience{{matched, []int{0, 1}}}; !reflect.DeepEqual(got, want) {
		t.Errorf("a topic that is both named and matched: got %v, want %v", got, want)
	}
}

func TestASharedPatternIsListedOnce(t *testing.T) {
	var matched []string
	for i := range 100 {
		matched = append(matched, fmt.Sprint(i))
	}
	listsByTopic, membersByList := subscriptionLists(slices.Repeat([]Member{{Matched: matched}}, 50))
	if len(membersByList) != 1 || len(membersByList[0]) != 50 || len(listsByTopic["7"]) != 1 {
		t.Errorf("50 members with one pattern have %d lists, and a topic is in %d", len(membersByList), len(listsByTopic["7"]))
	}
}
