package config

import (
	"strings"
	"testing"
)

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
