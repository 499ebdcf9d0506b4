package archive

import (
	"bytes"
	"math"
	"slices"
)

// decodeExtents is decode without the state. Parsing JSON would take most of a restore's CPU time, so it
// skips the state and scans the objects in exactly the layout that Encode writes. No JSON string has a
// bare quote, so no name can imitate that layout. Any other text goes to the JSON parser.
func decodeExtents(object []byte, number int64) (*Checkpoint, error) {
	return inflate(object, func(text []byte) (*Checkpoint, error) {
		header, rest, _ := bytes.Cut(text, []byte(`,"state":{`))
		_, rest, _ = bytes.Cut(rest, []byte(`},"objects":[`))
		if objects, ok := scanObjects(rest); ok {
			if c, err := parse(append(slices.Clip(header), '}'), number); err == nil {
				c.Objects = objects
				if c.checkObjects() == nil {
					return c, nil
				}
			}
		}
		return parse(text, number)
	})
}

func scanObjects(text []byte) (objects []Object, ok bool) {
	s := scanner{rest: text}
	for more := true; more; more = s.skip(",") {
		s.expect(`{"key":"`)
		var key []byte
		key, s.rest, _ = bytes.Cut(s.rest, []byte(`","extents":[`))
		list, _, _ := bytes.Cut(s.rest, []byte("]"))
		o := Object{Key: string(key), Extents: make([]Extent, 0, bytes.Count(list, []byte("}")))}
		for more := true; more; more = s.skip(",") {
			o.Extents = append(o.Extents, Extent{
				Copy: s.number(`{"copy":"`, 64), From: int64(s.number(`","from":`, 63)), To: int64(s.number(`,"to":`, 63)),
				Bytes: int32(s.number(`,"bytes":`, 31)), CRC: uint32(s.number(`,"crc":`, 32)),
			})
			s.expect("}")
		}
		s.expect("]}")
		objects = append(objects, o)
	}
	return objects, string(s.rest) == "]}\n"
}

// scanner drops its text at the first mismatch, so that all further steps fail.
type scanner struct{ rest []byte }

func (s *scanner) skip(prefix string) bool {
	found := len(s.rest) >= len(prefix) && string(s.rest[:len(prefix)]) == prefix
	if found {
		s.rest = s.rest[len(prefix):]
	}
	return found
}

func (s *scanner) expect(prefix string) {
	if !s.skip(prefix) {
		s.rest = nil
	}
}

func (s *scanner) number(prefix string, bits int) uint64 {
	s.expect(prefix)
	var n uint64
	rest := s.rest
	for ; len(rest) > 0 && rest[0]-'0' <= 9; rest = rest[1:] {
		next := 10*n + uint64(rest[0]-'0')
		if n > math.MaxUint64/10 || next < n { // the remaining digit fails the next step
			break
		}
		n = next
	}
	if len(rest) == len(s.rest) || n>>bits != 0 {
		rest = nil
	}
	s.rest = rest
	return n
}
