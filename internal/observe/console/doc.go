// Package console is the web console: server-rendered pages about the cluster, as one node sees it.
//
// Called by cli/serve and cluster, which open it on ottla.console.listener. A request passes the
// guards in console.go and login.go, and a route in routes.go builds a page from the node's image
// and from queries of package inspect. A page is rendered by its template, or as JSON.
//
// Never changes the cluster, except through a Lab. Never works while nobody looks, and keeps no
// state for a viewer but the login: the browser polls, and viewers share the cached snapshot,
// census, journal and samples.
//
// The chart of fetched records counts offsets, so it includes transaction markers and compacted records.
// The key "/" focuses the search.
package console
