//go:build !unix

package serve

func leaveProcessGroup() {}
