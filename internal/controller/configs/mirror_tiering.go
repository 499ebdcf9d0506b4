package configs

import (
	"slices"
	"strconv"
	"strings"
)

const tieredKey = "remote.storage.enable"

// fitLocalRetention returns the settings that a tiered mirror topic needs besides the given ones. Its
// promotion replaces an unlimited retention, and a local retention or an upload lag above the new one
// would make the controller refuse the promotion.
func (m *Manager) fitLocalRetention(res Resource, settings []Alteration) (more []Alteration) {
	if !m.isTiered(res) {
		return nil
	}
	long := func(key string) int64 {
		n, _ := strconv.ParseInt(m.topicValue(res.Name, key), 10, 64) // stored values have been validated
		return n
	}
	const unlimited, sameAsTotal, sameAsLocal = -1, "-2", "-1"
	for _, total := range []string{"retention.bytes", "retention.ms"} {
		i := slices.IndexFunc(settings, func(a Alteration) bool { return a.Key == total && a.Value != nil })
		if i < 0 {
			continue
		}
		limit, err := strconv.ParseInt(*settings[i].Value, 10, 64)
		if err != nil || limit < 0 {
			continue
		}
		if local := long("local." + total); local == unlimited || local > limit {
			more = append(more, Alteration{Key: "local." + total, Value: new(sameAsTotal)})
		}
		if lag := "remote.copy.lag." + strings.TrimPrefix(total, "retention."); long(lag) > limit {
			more = append(more, Alteration{Key: lag, Value: new(sameAsLocal)})
		}
	}
	return more
}

func (m *Manager) isTiered(res Resource) bool {
	value, _ := m.value(res, tieredKey)
	return isTrue(&value)
}

func isTrue(value *string) bool {
	return value != nil && strings.EqualFold(strings.TrimSpace(*value), "true")
}
