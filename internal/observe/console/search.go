package console

import "github.com/ottla-io/ottla/internal/observe/inspect"

type searchPage struct {
	Topics topicsPage
	Groups groupListing
}

// search finds topics and groups by a part of their name. The field for it is on every page.
func (r *request) search() page {
	p := searchPage{Topics: r.listTopics(topicList.named("topics"))}
	p.Groups = r.listGroups(groupList.named("groups"), inspect.Filter{Search: p.Topics.Search})
	return page{Title: "Search", template: "search-results", data: p}
}
