package main

import "testing"

func TestEachCostCanPassTheLimit(t *testing.T) {
	small := cost{1, 1e9, 1e9, 1e9}
	for part := range small {
		for ratio, want := range map[float64]bool{2: false, 2.1: true} {
			r := row{rule: rule{limit: changeLimit}, small: small, large: small}
			r.large[part] *= ratio
			if r.isPastLimit() != want {
				t.Errorf("with a ratio of %v in part %d, past the limit is %t", ratio, part, !want)
			}
		}
	}
}

func TestAFloorHidesOnlyTinyCosts(t *testing.T) {
	for times, want := range map[float64]bool{2: false, 3: true} {
		r := row{rule: rule{limit: changeLimit}, large: cost{}.plus(times, floors)}
		if r.isPastLimit() != want {
			t.Errorf("from nothing to %v floors, past the limit is %t", times, !want)
		}
	}
}
