package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/observe/explain"
)

const differentSettings Kind = "different_settings"

// settingFindings compares the files of the brokers that have reported them; see config.Node.Alike.
func (o *Observation) settingFindings() []Finding {
	brokers := map[string]map[string][]int32{} // by key and value
	reports := o.Reports()
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		for key, value := range reports[id].Alike {
			if brokers[key] == nil {
				brokers[key] = map[string][]int32{}
			}
			brokers[key][value] = append(brokers[key][value], id)
		}
	}
	var evidence []string
	for _, key := range slices.Sorted(maps.Keys(brokers)) {
		if len(brokers[key]) > 1 {
			evidence = append(evidence, key+" is "+valuesText(brokers[key]))
		}
	}
	if evidence == nil {
		return nil
	}
	return []Finding{{
		Severity: Risk, Kind: differentSettings, Title: "The brokers' files differ in " + plural.Count(len(evidence), "setting"), Evidence: evidence,
		Remedies: []string{"make the files equal, and restart the changed brokers one at a time; until then move no replica, " +
			"because a broker with a shorter retention deletes the records, and one without tiering can hold no tiered topic"},
	}}
}

func valuesText(brokers map[string][]int32) string {
	var phrases []string
	for _, value := range slices.Sorted(maps.Keys(brokers)) {
		noun := "brokers"
		if len(brokers[value]) == 1 {
			noun = "broker"
		}
		phrases = append(phrases, fmt.Sprintf("%q on %s %s", value, noun, explain.IDs(brokers[value])))
	}
	return strings.Join(phrases, ", and ")
}
