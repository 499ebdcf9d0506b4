package main

// withPrivateTags names the structs of requests and responses in which Ottla sends tagged fields of its
// own. They keep their unknown tagged fields, which all other such structs drop.
var withPrivateTags = map[string]bool{
	"ApiVersionsRequest":                           true,
	"BrokerHeartbeatRequest":                       true,
	"BrokerHeartbeatResponse":                      true,
	"BrokerRegistrationRequest":                    true,
	"DescribeClusterRequest":                       true,
	"DescribeClusterResponse":                      true,
	"DescribeLogDirsResponseDescribeLogDirsResult": true,
	"EnvelopeResponse":                             true,
	"FetchRequestFetchPartition":                   true,
	"FetchRequest":                                 true,
	"FetchResponse":                                true,
	"FetchResponsePartitionData":                   true,

	"AlterUserScramCredentialsRequestScramCredentialUpsertion": true,
	"DescribeUserScramCredentialsRequest":                      true,
	"DescribeUserScramCredentialsResponseCredentialInfo":       true,

	"ReadShareGroupStateRequest":  true,
	"ReadShareGroupStateResponse": true,

	"ReadShareGroupStateSummaryRequest":  true,
	"ReadShareGroupStateSummaryResponse": true,
}
