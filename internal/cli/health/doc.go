// Package health owns the command health, and the way by which it and explain survey a cluster.
//
// Called by cli and cli/metadatalog. The survey and the verdict are in observe/survey.
//
// Never changes a cluster, and never waits for one node before it asks the others.
//
// A client "is being refused" once it has failed three times over at least 5 s. Otherwise it "was
// refused earlier", as it is after 15 s to two minutes without a failure, depending on how often it
// retried. Clients whose ids differ only in numbers or UUIDs count as one. A coordinator has less than a
// second to check the ages of its groups' records.
//
// If most brokers are unreachable on the command's own listener, but all are reachable on another, as
// inside a container, the command names the working listener and exits with 2. An address that several
// brokers advertise, other than localhost, is a risk, and FAILING once clients keep reaching the wrong
// broker.
package health
