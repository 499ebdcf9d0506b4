package mirrorledger

import "testing"

// Clusters have stored these texts. A write compares them with the stored ones, so they must also encode as they were.
func TestEntriesOfVersion1KeepEveryField(t *testing.T) {
	const definition = `{"version":1,"source":["old:9092"],"clusterId":"c","client":{"security.protocol":"SSL"},"topics":".*","exclude":"_.*",` +
		`"groups":"g","throttle":5,"connections":8,"paused":true,"acls":true,"aclOwner":"AAAAAAAAAAAAAAAAAAAAAw","localRetentionMs":7,` +
		`"closed":true,"failback":true,"upstream":["u"]}`
	if d, err := ParseDefinition(definition); err != nil || d.Text() != definition {
		t.Errorf("the definition became %s, %v", d.Text(), err)
	}
	const topic = `{"version":1,"mirror":"m","id":"AAAAAAAAAAAAAAAAAAAAAg","sourceId":"AAAAAAAAAAAAAAAAAAAAAw","createdMs":1,"phase":"promoted",` +
		`"retention":{"retention.ms":"5"},"stopped":{"-1":"cause"},"onlyCopy":true,"forced":true,"end":9,"firstEpoch":1048576,"promotedMs":2,` +
		`"ends":[{"o":9,"e":1048577,"s":3,"t":1}],"cuts":[{"o":4,"e":1048576,"t":1,"w":true,"s":3}],"hasOldOffsets":true}`
	if entry, err := ParseTopic(topic); err != nil || entry.Text() != topic {
		t.Errorf("the topic's entry became %s, %v", entry.Text(), err)
	}
}

func TestAnEntryOfAnotherVersionKeepsItsTopicReadOnly(t *testing.T) {
	if _, isReadOnly := ReadOnly(`{"version":2,"phase":"promoted"}`, Topic{}.ID); !isReadOnly {
		t.Error("the topic is writable")
	}
}
