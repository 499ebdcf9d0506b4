package mirrorapi

import (
	"bytes"
	"testing"

	"github.com/ottla-io/ottla/internal/protocol"
)

// FuzzBodies: a body that decodes can be passed on to another node without a change.
func FuzzBodies(f *testing.F) {
	checks := []func(*testing.T, []byte){
		seeded(f, Spec{Source: []string{"a:9092"}, Topics: new(".*")}), seeded(f, Plan{Groups: []string{"g"}}), seeded(f, []Mirror{{}}),
		seeded(f, Topic{}), seeded(f, Partition{}), seeded(f, Promotion{}), seeded(f, Progress{}), seeded(f, Query{}), seeded(f, Status{}),
		seeded(f, Starts{"t": {0: 1}}), seeded(f, Cutover{}), seeded(f, Comparison{}), seeded(f, Retention{}), seeded(f, Origin{}),
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, check := range checks {
			check(t, body)
		}
	})
}

// seeded adds a seed, and returns the check for its type.
func seeded[T any](f *testing.F, seed T) func(*testing.T, []byte) {
	f.Add(Response(seed, nil).Body)
	return func(t *testing.T, body []byte) {
		first, err := Result[T](&protocol.MirrorResponse{Body: body}, nil)
		if err != nil {
			return
		}
		passed := Response(first, nil)
		if second, err := Result[T](passed, nil); err != nil || !bytes.Equal(Response(second, nil).Body, passed.Body) {
			t.Errorf("%+v is passed on as %+v, %v", first, second, err)
		}
	}
}
