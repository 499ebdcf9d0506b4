// Command site turns the manual into a web site with mdBook. The script build runs it.
//
//	site stage DIR    copies the pages into DIR, with links that work there, and writes mdBook's SUMMARY.md
//	site check DIR    fails for a broken link in the built site in DIR
//
// It runs in the root of the repository. It never changes a page, so the Markdown stays as GitHub shows it.
package main
