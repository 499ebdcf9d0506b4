package config

import "testing"

func TestNearest(t *testing.T) {
	for key, want := range map[string]string{
		"num.partitons":            "num.partitions",
		"log.dir.s":                "log.dirs",
		"auto.create.topic.enable": "auto.create.topics.enable",
		"nod.id":                   "node.id",
		"advertized.listeners":     "advertised.listeners",
		"zookeeper.connect":        "",
		"":                         "",
	} {
		if got := Nearest(key); got != want {
			t.Errorf("%s: %q, want %q", key, got, want)
		}
	}
}

func TestAnUnknownKeyOfOttlaIsNotBlamedOnKafka(t *testing.T) {
	for key, want := range map[string]string{
		"ottla.http.listner": `Ottla knows no setting "ottla.http.listner"; is it ottla.http.listener?`,
		"otla.http.listener": `Ottla knows no setting "otla.http.listener"; is it ottla.http.listener?`,
		"ottla.colour":       `Ottla knows no setting "ottla.colour"`,
		"colour":             `Kafka 4.4 knows no setting "colour"`,
	} {
		if got := UnknownSetting(key); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
