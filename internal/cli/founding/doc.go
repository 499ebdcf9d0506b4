// Package founding owns storage format --found-or-join: asking the other controllers whether the cluster exists,
// the server's wait for their answers, and the check that a directory's disk is mounted.
//
// Called by the storage tool and by a server that formats itself (Format), by the server command before it opens its directories (Await),
// and by setup (ReadMounts, AwaitVoters).
//
// Never founds a cluster while one of the other controllers has not answered. A controller that is still undecided
// opens no port, so two that both take themselves for the first one wait for each other, and neither founds.
package founding
