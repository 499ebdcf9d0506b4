package group

import (
	"bytes"
	"testing"

	"github.com/ottla-io/ottla/internal/storage"
)

// FuzzExportedPlan: each group reads back its own offset, whatever the ids are.
func FuzzExportedPlan(f *testing.F) {
	for _, id := range []string{"shop,v2", "x,t,0,0\nshop,t,0,0\ny", " shop", "\ufeffshop", `"shop"`, "", "#", "shop\r", "\x00"} {
		f.Add(id, "shop")
	}
	f.Add("a\r\nb", "a\nb")
	f.Fuzz(func(t *testing.T, first, second string) {
		if first == second {
			return
		}
		var file bytes.Buffer
		writePlan(&file, [][]string{{first, "t", "0", "1"}, {second, "t", "0", "2"}}, false)
		for id, want := range map[string]int64{first: 1, second: 2} {
			plans, err := parsePlan(file.Bytes(), nil)
			plan := plans[id]
			if err != nil || len(plan) != 1 || plan[storage.TopicPartition{Topic: "t"}] != want {
				t.Errorf("group %q reads %v, %v from %q", id, plan, err, file.String())
			}
		}
	})
}
