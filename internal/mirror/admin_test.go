package mirror

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

func TestLimitsOnPatterns(t *testing.T) {
	for want, expression := range map[string]string{
		"the limit is 65536":      strings.Repeat("(?:.?){999}", 30),
		"a pattern has more than": strings.Repeat("a", mirrorledger.MaxBytes+1),
	} {
		for field, spec := range map[string]mirrorapi.Spec{
			"topics": {Topics: &expression}, "exclude": {Exclude: &expression}, "groups": {Groups: &expression},
		} {
			spec.Mirror = "m"
			if _, _, err := new(Service).definition(spec, true /* isNew */); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", field, err, want)
			}
		}
	}
	var names []string
	for i := range 500 {
		names = append(names, fmt.Sprintf("team%d.orders.v1", i))
	}
	if err := checkPatternSizes(new(strings.Join(names, "|"))); err != nil {
		t.Errorf("a list of names: %v", err)
	}
}
