// Package amount has numbers that may be unknown, or known only in part.
//
// Called by inspect, samples and console. An amount keeps its state on the way from a node to a page and its JSON form.
//
// Never turns what is unknown into zero: the zero value is unknown, so a field that an older node does not send is unknown too.
package amount
