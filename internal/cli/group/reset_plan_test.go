package group

import (
	"fmt"
	"testing"
)

func TestParsePlan(t *testing.T) {
	for text, want := range map[string]string{
		"t,0,5\nt,1,6\n\n":              "map[t-0:5 t-1:6]",
		"\ufefft,0,5\r\n t , 1, 6\r\n":  "map[t-0:5 t-1:6]",
		"g,t,0,5\n\"a,b\",t,0,9":        "map[t-0:5]",
		"":                              "map[]",
		"topic,partition,offset\nt,0,5": "map[t-0:5]",
		"GROUP,TOPIC,PARTITION,NEW-OFFSET\ng,t,0,5": "map[t-0:5]",
		"t,0,5,\n,,,\n \nt,1,6,,\n":                 "map[t-0:5 t-1:6]",
		"\xff\xfet\x00,\x000\x00,\x005\x00":         "map[t-0:5]",
		"t,0,5\nt,0,5":                              "map[t-0:5]",
		"t,0,5\nt,0,6":                              "error",
		"topic,offset,partition\nt,5,0":             "error",
		"g,t,0,":                                    "error",
		"t,,5":                                      "error",
		"t,0,-1":                                    "error",
		"t,0,1.5":                                   "error",
		"t,4294967296,5":                            "error",
		"t;0;5\rt;1;6":                              "map[t-0:5 t-1:6]",
		"g\tt\t0\t5":                                "map[t-0:5]",
		"t,,0,5":                                    "error",
		"t,0,5\ng,t,1,5":                            "error",
	} {
		plan, err := parsePlan([]byte(text), []string{"g"})
		if got := fmt.Sprint(plan["g"]); (err != nil) != (want == "error") || (err == nil && got != want) {
			t.Errorf("%q: %s, %v; want %s", text, got, err, want)
		}
	}
}
