package config

import "testing"

func TestSegmentsToDiscardAreChecked(t *testing.T) {
	d := &Def{Name: "ottla.log.repair.discard.segments"}
	for name, valid := range map[string]bool{
		"orders-0:1200": true, "a-b-7:0": true, "orders-0": false, "orders:841": false, "-0:1": false, "orders-0:x": false,
	} {
		if problem := checkList(d, []string{"t-0:0", name}); (problem == "") != valid {
			t.Errorf("%s: %q", name, problem)
		}
	}
}
