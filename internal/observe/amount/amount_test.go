package amount

import (
	"encoding/json"
	"testing"
)

func TestSumsAndTheirJSON(t *testing.T) {
	var unknown Count
	zero, five := Exactly[int64](0), Exactly[int64](5)
	for _, c := range []struct {
		sum  Count
		want string
	}{
		{zero.Plus(zero), "0"},
		{five.Plus(five), "10"},
		{five.Plus(unknown), `{"AtLeast":5}`},
		{unknown.Plus(five).Plus(five), `{"AtLeast":10}`},
		{zero.Plus(unknown), "null"},
		{zero.Plus(unknown).Plus(zero), "null"},
		{Exactly[int64](-1), "null"},
	} {
		text, err := json.Marshal(c.sum)
		if err != nil || string(text) != c.want {
			t.Errorf("%+v is %s, want %s (%v)", c.sum, text, c.want, err)
		}
		back := five
		if err := json.Unmarshal(text, &back); err != nil || back != c.sum {
			t.Errorf("%s is read as %+v (%v)", text, back, err)
		}
	}
}
