package acl

import (
	"slices"
	"strings"
)

// The operations that can be allowed or denied.
const (
	Read int8 = 3 + iota
	Write
	Create
	Delete
	Alter
	Describe
	ClusterAction
	DescribeConfigs
	AlterConfigs
	IdempotentWrite
	CreateTokens
	DescribeTokens
	TwoPhaseCommit
)

// The types of resources besides topics and the cluster.
const (
	ResourceGroup           int8 = 3
	ResourceTransactionalID int8 = 5
	ResourceDelegationToken int8 = 6
	ResourceUser            int8 = 7
)

// supported are the operations that mean something for a type of resources.
var supported = map[int8][]int8{
	ResourceTopic:           {Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs},
	ResourceGroup:           {Read, Delete, Describe, DescribeConfigs, AlterConfigs},
	ResourceCluster:         {Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite},
	ResourceTransactionalID: {Write, Describe, TwoPhaseCommit},
	ResourceDelegationToken: {Describe},
	ResourceUser:            {CreateTokens, DescribeTokens},
}

// Operations are the operations that mean something for a type of resources, OperationAll first.
func Operations(resource int8) []int8 {
	return append([]int8{OperationAll}, supported[resource]...)
}

// ParseOperation reads the name of an operation, written DescribeConfigs or DESCRIBE_CONFIGS; 0 is unknown.
func ParseOperation(text string) int8 { return parse(operations, text) }

// ParsePattern reads the name of a type of patterns; 0 is unknown.
func ParsePattern(text string) int8 { return parse(patterns, text) }

func parse(names []string, text string) int8 {
	i := slices.IndexFunc(names, func(name string) bool {
		return strings.EqualFold(name, text) || strings.EqualFold(strings.ReplaceAll(name, "_", ""), text)
	})
	return int8(max(i, 0))
}
