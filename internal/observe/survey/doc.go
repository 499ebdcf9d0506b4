// Package survey owns what is gathered about a cluster, and the verdict on it: healthy, unhealthy or unknown.
//
// Called by `ottla health`, `ottla explain` and the web console. Each brings only its Way to the nodes. The rules that
// turn a survey into findings are in observe/diagnosis.
//
// Never opens a connection itself, and never drops a part that it could not see without saying so in NotChecked.
package survey
