package config

import (
	"strings"
	"testing"
	"time"
)

func TestParseISODuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"PT0S": 0, "pt15m": 15 * time.Minute, "P2DT3H": 51 * time.Hour, "PT1,5S": 1500 * time.Millisecond, "P99999999999999999999D": 1 << 62,
		"": -1, "P": -1, "P1DT": -1, "-PT1S": -1, "P1M": -1, "PT1S1M": -1, "15m": -1,
	} {
		if got, ok := ParseISODuration(text); ok != (want >= 0) || ok && got != want {
			t.Errorf("%q is %v, %t; want %v", text, got, ok, want)
		}
	}
}

func TestShareOffsetResetIsValidated(t *testing.T) {
	for value, valid := range map[string]bool{"earliest": true, "by_duration:PT1H": true, "none": false, "PT1H": false, "by_duration:1h": false} {
		if problem := checkString(Lookup(ScopeGroup, "share.auto.offset.reset").Valid, value); (problem == "") != valid {
			t.Errorf("%s: got %q, want valid = %t", value, problem, valid)
		}
	}
}

func TestCustomAssignorsAreReported(t *testing.T) {
	for setting, want := range map[string]Status{
		"group.consumer.assignors=range, org.apache.kafka.coordinator.group.assignor.UniformAssignor": Effective,
		"group.consumer.assignors=range,org.example.Assignor":                                         Unsupported,
		"group.share.assignors=uniform":                                                               Unsupported,
		"group.streams.assignors=sticky":                                                              Effective,
	} {
		key, value, _ := strings.Cut(setting, "=")
		if got, _ := new(Node).statusOf(key, value); got != want {
			t.Errorf("%s is %s, want %s", setting, got, want)
		}
	}
}
