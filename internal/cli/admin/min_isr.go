package admin

import "github.com/twmb/franz-go/pkg/kmsg"

// minISRTag is the tagged field of protocol/min_isr_tag.go.
const minISRTag = 20323

// NewMinISRQuery returns a request for one broker, whose response MinISRExcludesAdding reads.
func NewMinISRQuery() *kmsg.DescribeClusterRequest {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(minISRTag, nil)
	return req
}

// MinISRExcludesAdding reports whether a broker has confirmed that the replicas which a reassignment is adding
// do not raise its effective min.insync.replicas. On Kafka they do. A move of a
// partition with fewer replicas than that setting then stops acks=all writes, and can lose acks=1 records.
func MinISRExcludesAdding(response *kmsg.DescribeClusterResponse) (confirmed bool) {
	response.UnknownTags.Each(func(tag uint32, _ []byte) { confirmed = confirmed || tag == minISRTag })
	return confirmed
}
