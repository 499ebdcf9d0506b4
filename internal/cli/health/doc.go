// Package health owns the command health, and the way by which it and explain survey a cluster.
//
// Called by cli and cli/metadatalog. The survey and the verdict are in observe/survey.
//
// Never changes a cluster, and never waits for one node before it asks the others.
package health
