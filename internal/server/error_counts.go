package server

import (
	"reflect"
	"sync"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// errorCounts counts the error codes of one response as Kafka's ErrorsPerSec does: once for the
// response, and once for each of its topics, partitions or other results that has a code.
type errorCounts struct {
	successes int64
	failures  map[int16]int64
}

func (c *errorCounts) add(code int16) {
	if code == kerr.None {
		c.successes++
		return
	}
	if c.failures == nil {
		c.failures = map[int16]int64{}
	}
	c.failures[code]++
}

// addResponse has a case for the APIs of the data path, where reflection would cost too much, and
// for those of which Kafka counts only some codes.
func (c *errorCounts) addResponse(resp protocol.Response, version int16) {
	switch r := resp.(type) {
	case *protocol.ProduceResponse:
		for i := range r.Responses {
			for j := range r.Responses[i].PartitionResponses {
				c.add(r.Responses[i].PartitionResponses[j].ErrorCode)
			}
		}
	case *protocol.FetchResponse:
		c.add(r.ErrorCode)
		for i := range r.Responses {
			for j := range r.Responses[i].Partitions {
				c.add(r.Responses[i].Partitions[j].ErrorCode)
			}
		}
	case *protocol.MetadataResponse, *protocol.DescribeUserScramCredentialsResponse:
		c.addResults(reflect.ValueOf(r).Elem())
	case *protocol.FindCoordinatorResponse:
		c.addEither(r, len(r.Coordinators) > 0)
	case *protocol.OffsetFetchResponse:
		c.addEither(r, version >= 8)
	case *protocol.AddPartitionsToTxnResponse:
		c.addEither(r, r.ErrorCode == kerr.None)
	case *protocol.AssignReplicasToDirsResponse:
		c.add(r.ErrorCode)
	default:
		if v := reflect.Indirect(reflect.ValueOf(resp)); v.Kind() == reflect.Struct {
			c.addStruct(v)
		}
	}
}

// addEither counts a response with or without its top-level code.
func (c *errorCounts) addEither(resp protocol.Response, onlyResults bool) {
	if v := reflect.ValueOf(resp).Elem(); onlyResults {
		c.addResults(v)
	} else {
		c.addStruct(v)
	}
}

func (c *errorCounts) addStruct(v reflect.Value) { c.addAll(v, layoutOf(v.Type())) }

func (c *errorCounts) addResults(v reflect.Value) { c.addLists(v, layoutOf(v.Type())) }

func (c *errorCounts) addAll(v reflect.Value, l *errorLayout) {
	if l.code >= 0 {
		c.add(int16(v.Field(l.code).Int()))
	}
	c.addLists(v, l)
}

func (c *errorCounts) addLists(v reflect.Value, l *errorLayout) {
	for _, list := range l.lists {
		elements := v.Field(list.field)
		for i := range elements.Len() {
			c.addAll(elements.Index(i), list.element)
		}
	}
}

// errorLayout says where a struct of a response has error codes.
type errorLayout struct {
	code  int // the index of the field, or -1
	lists []errorList
}

// errorList is a field whose elements have error codes.
type errorList struct {
	field   int
	element *errorLayout
}

var errorLayouts sync.Map // reflect.Type → *errorLayout

func layoutOf(t reflect.Type) *errorLayout {
	if known, ok := errorLayouts.Load(t); ok {
		return known.(*errorLayout)
	}
	l := &errorLayout{code: -1}
	for i := range t.NumField() {
		switch f := t.Field(i); {
		case f.Type.Kind() == reflect.Int16 && (f.Name == "ErrorCode" || f.Name == "PartitionErrorCode"):
			l.code = i
		case f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct:
			if element := layoutOf(f.Type.Elem()); element.code >= 0 || len(element.lists) > 0 {
				l.lists = append(l.lists, errorList{i, element})
			}
		}
	}
	errorLayouts.Store(t, l)
	return l
}
