package admin

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAVersionMustCarryEveryFieldThatIsNotIgnorable(t *testing.T) {
	atTime := func(when int64) kmsg.Request {
		req := kmsg.NewPtrListOffsetsRequest()
		req.Topics = []kmsg.ListOffsetsRequestTopic{{Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: when, CurrentLeaderEpoch: 3}}}}
		return req
	}
	for _, c := range []struct {
		req     kmsg.Request
		version int16
		lost    string
	}{
		{&kmsg.AlterPartitionAssignmentsRequest{}, 0, "AllowReplicationFactorChange"},
		{&kmsg.AlterPartitionAssignmentsRequest{}, 1, ""},
		{&kmsg.UpdateFeaturesRequest{ValidateOnly: true}, 0, "ValidateOnly"},
		{&kmsg.UpdateFeaturesRequest{FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{UpgradeType: 2}}}, 0, "UpgradeType"},
		{&kmsg.MetadataRequest{IncludeClusterAuthorizedOperations: true}, 12, "IncludeClusterAuthorizedOperations"}, // which was removed
		{&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"g"}}, 3, "CoordinatorKeys"},
		{&kmsg.FindCoordinatorRequest{CoordinatorKey: "g", CoordinatorKeys: []string{"g"}}, 3, ""},
		{&kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{32}}, 0, "ResourceTypes"},
		{&kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{16}}, 0, ""},
		{&kmsg.ListGroupsRequest{TypesFilter: []string{"consumer"}}, 4, "TypesFilter"},
		{&kmsg.ListGroupsRequest{TypesFilter: []string{"Classic", "consumer"}}, 4, ""},
		{&kmsg.CreateDelegationTokenRequest{OwnerPrincipalType: new("User"), OwnerPrincipalName: new("a")}, 2, "OwnerPrincipal"},
		{atTime(-1), 3, ""}, // the leader epoch is ignorable
		{atTime(-4), 7, "earliest-local"},
		{atTime(-4), 8, ""},
	} {
		c.req.SetVersion(c.version)
		err := checkVersion(c.req)
		if (err == nil) != (c.lost == "") || (err != nil && !strings.Contains(err.Text, c.lost)) || c.req.GetVersion() != c.version {
			t.Errorf("%+v in version %d: want %q lost, got %v", c.req, c.version, c.lost, err)
		}
	}
}

func TestARequestWithoutOptionsPassesInEveryVersion(t *testing.T) {
	for _, key := range slices.Concat(readingAPIs, settingAPIs, controllerAPIs) {
		req := key.Request()
		if m, ok := req.(*kmsg.MetadataRequest); ok {
			m.AllowAutoTopicCreation = true // Kafka's default, and not franz-go's
		}
		for version := range req.MaxVersion() + 1 {
			req.SetVersion(version)
			if err := checkVersion(req); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestAnUnlistedRequestCountsAsAChange(t *testing.T) {
	req := track(kmsg.NewPtrEndTxnRequest())
	req.sent.Store(true)
	lost := nodeError(t.Context(), "a:1", req, 0, io.EOF)
	if mayRetry(lost) || !OutcomeUnknown(lost) {
		t.Errorf("%v would be repeated", lost)
	}
}
