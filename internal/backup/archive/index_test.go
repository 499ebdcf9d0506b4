package archive

import (
	"fmt"
	"math"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestIndexYieldsEachOffsetOnce(t *testing.T) {
	type offsets = [][2]int64
	for name, c := range map[string]struct {
		stored offsets // one extent in each checkpoint
		want   string  // for the offsets from 5 to 20, as checkpoint:from-to
	}{
		"complete":                    {offsets{{0, 3}, {3, 10}, {10, 20}}, "200:3-10 300:10-20"},
		"a hole":                      {offsets{{5, 8}, {12, 20}}, "100:5-8 200:12-20 hole:8-12"},
		"holes at both ends":          {offsets{{0, 2}, {8, 12}}, "200:8-12 hole:5-8 hole:12-20"},
		"nothing":                     {nil, "hole:5-20"},
		"copied again":                {offsets{{5, 10}, {10, 15}, {10, 20}}, "100:5-10 300:10-20"},
		"copied again from the start": {offsets{{5, 10}, {5, 20}}, "200:5-20"},
	} {
		span := &Span{Copy: 1, From: 5, To: 20}
		ix := newIndex([]*Span{span}, newScratch(t))
		var all []*Checkpoint
		for i, e := range c.stored {
			extents := []Extent{{Copy: 2, To: 20, Bytes: 1}, {Copy: 1, From: e[0], To: e[1], Bytes: 1}}
			all = append(all, &Checkpoint{Header: Header{Number: int64(100 * (i + 1))}, Objects: []Object{{strconv.Itoa(i), extents}}})
		}
		for _, stored := range slices.Backward(all) {
			ix.prepend(stored)
		}
		ix.finish(nil)
		var got []string
		for _, stored := range all {
			if cached := ix.cache.get(stored.Number); !slices.Equal(cached, ix.Pieces(stored)) {
				t.Errorf("%s: the cache has %v for checkpoint %d", name, cached, stored.Number)
			}
			for _, p := range ix.Pieces(stored) {
				got = append(got, fmt.Sprintf("%d:%d-%d", stored.Number, p.From, p.To))
				if block := ix.Block(span.FirstNumber(p.To - 1)); !slices.Contains(block, stored.Number) {
					t.Errorf("%s: offset %d is sought in %v", name, p.To-1, block)
				}
			}
		}
		for _, hole := range span.Holes {
			got = append(got, fmt.Sprintf("hole:%d-%d", hole.From, hole.To))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestNoNameConfusesTheDecodingOfExtents(t *testing.T) {
	const lookalike = `,"state":{},"objects":[{"key":"x"}]}`
	object := Object{DataKey(1, Owner(1), 1), []Extent{{1, 2, 3, 4, 5}, {math.MaxUint64, 0, math.MaxInt64, MaxExtentBytes, math.MaxUint32}}}
	for _, objects := range [][]Object{nil, {object}, {object, object}} {
		c := &Checkpoint{
			Header: Header{Version: Version, Number: 1, Base: 1, ClusterID: lookalike}, Objects: objects,
			State: State{Groups: Table[Group]{"a": {}, "objects": {}, "state": {}, lookalike: {}}},
		}
		got, err := decodeExtents(c.Encode(), 1)
		if err != nil || !reflect.DeepEqual(got.Header, c.Header) || !reflect.DeepEqual(got.Objects, objects) || objects != nil && got.State.Len() > 0 {
			t.Errorf("got %+v with error %v", got, err)
		}
	}
}

func newScratch(t *testing.T) Scratch {
	file, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	return Scratch{file, 1000}
}

func TestTheCacheMissesWhatIsDamagedOrDoesNotFit(t *testing.T) {
	c := newPieceCache(newScratch(t))
	pieces := []Piece{{Extent{1, 2, 3, 4, 5}, "a", 6}, {Extent{math.MaxUint64, 0, math.MaxInt64, MaxExtentBytes, math.MaxUint32}, "a", 20}, {Extent{1, 3, 4, 1, 0}, "b", 0}}
	for number := range int64(100) {
		c.put(number, pieces)
	}
	if _, err := c.File.WriteAt([]byte{0xff}, 1); err != nil {
		t.Fatal(err)
	}
	for number, want := range map[int64][]Piece{0: nil, 1: pieces, 99: nil} {
		if got := c.get(number); !slices.Equal(got, want) {
			t.Errorf("checkpoint %d has %v, want %v", number, got, want)
		}
	}
}

func TestTheScannerRefusesNumbersOutOfRange(t *testing.T) {
	for _, numbers := range [][2]string{{"18446744073709551616", "1"}, {"99999999999999999999", "1"}, {"1", "2147483648"}, {"", "1"}, {"1", "-1"}} {
		text := fmt.Sprintf(`{"key":"k","extents":[{"copy":"%s","from":0,"to":1,"bytes":%s,"crc":0}]}]}`+"\n", numbers[0], numbers[1])
		if objects, ok := scanObjects([]byte(text)); ok {
			t.Errorf("%s is read as %v", text, objects)
		}
	}
}
