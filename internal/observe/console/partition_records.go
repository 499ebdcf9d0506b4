package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/replica"
)

type recordsPage struct {
	inspect.RecordPage
	Older, Newer, Oldest, Newest string
	Gaps                         []string
}

func (r *request) records(t *image.Topic, index int32) page {
	at, err := r.recordRange(replica.TopicPartition{Topic: t.Name, Partition: index})
	if err != nil {
		return failed(http.StatusBadRequest, sentence(err.Error()))
	}
	p := recordsPage{Oldest: r.withOnly("offset", 0), Newest: r.without("offset", "before")}
	if leader := t.Partition(index).Leader; leader == image.NoLeader {
		p.Gaps = []string{"The partition has no leader."}
	} else if p.RecordPage, err = inspect.Records.Ask(r.ctx, r.node, leader, at); err != nil {
		p.Gaps = []string{gap(leader, err)}
	}
	if p.First > p.LogStart {
		p.Older = r.withOnly("before", p.First)
	}
	if p.Next < p.HighWatermark {
		p.Newer = r.withOnly("offset", p.Next)
	}
	from := p.First
	if p.Remote > 0 && p.First == p.LogStart { // a consumer also reads what the page cannot show
		from = min(max(at.Offset, p.LogStart-p.Remote), from)
	}
	return page{
		Title: "Records", Still: true, template: "records", data: p,
		Parents: []link{{"Topics", "/topics"}, {t.Name, "/topics/" + t.Name}, {fmt.Sprint("Partition ", index), fmt.Sprintf("/topics/%s/%d", t.Name, index)}},
		Command: r.consumeCommand(t.Name, index, from),
	}
}

// recordRange reads the offset at which the page starts, or the one before which it ends.
func (r *request) recordRange(p replica.TopicPartition) (inspect.RecordRange, error) {
	at := inspect.RecordRange{Place: inspect.Place{TopicPartition: p, Offset: -1}}
	from, before := r.query.Get("offset"), r.query.Get("before")
	offset, err := parseOffset(cmp.Or(from, before))
	switch {
	case from == "" && before == "":
	case from != "" && before != "":
		return at, errors.New("give offset or before, not both")
	case err != nil:
		return at, badOffset(cmp.Or(from, before))
	case from != "":
		at.Offset = offset
	case offset == 0:
		return at, errors.New("no offset is before 0")
	default:
		at.Offset, at.Before = max(offset-inspect.RecordsPerPage, 0), offset
	}
	return at, nil
}

// withOnly returns the URL of the page that starts at an offset, or ends before one.
func (r *request) withOnly(key string, offset int64) string {
	q := r.http.URL.Query()
	q.Del("offset")
	q.Del("before")
	q.Set(key, fmt.Sprint(offset))
	return (&url.URL{Path: r.http.URL.Path, RawQuery: q.Encode()}).String()
}
