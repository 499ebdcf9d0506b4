package console

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/search"
	"github.com/ottla-io/ottla/internal/replica"
)

type recordPage struct {
	inspect.Place
	search.Facts
	Key, Value content
	Headers    []recordHeader
	Readers    listing[inspect.Reader]
	// Line downloads what console-consumer --json prints. That tool prints no control record.
	Line  string     `json:",omitempty"`
	Views []menuItem `json:"-"`
}

var readerList = list[inspect.Reader]{name: "readers", columns: inspect.ReaderColumns, by: "group"}

type recordHeader struct {
	Key   string
	Value content
}

func recordURL(topic string, partition int32, offset int64) string {
	return fmt.Sprintf("/topics/%s/%d/records/%d", topic, partition, offset)
}

// ofRecord guards a page with Read on the topic. The error of build is that of a query to the leader.
func ofRecord(build func(r *request, leader int32, at inspect.Place) (page, error)) builder {
	return ofPartition(acl.Read, func(r *request, t *image.Topic, index int32) (p page) {
		text := r.http.PathValue("offset")
		offset, err := parseOffset(text)
		if err != nil {
			return failed(http.StatusBadRequest, sentence(badOffset(text).Error()))
		}
		leader := t.Partition(index).Leader
		err = r.checkLeader(leader)
		if err == nil {
			p, err = build(r, leader, inspect.Place{TopicPartition: replica.TopicPartition{Topic: t.Name, Partition: index}, Offset: offset})
		}
		if err != nil {
			p = failed(http.StatusServiceUnavailable, fmt.Sprintf("Could not read partition %d (%s).", index, leaderTrouble(leader, err)))
		}
		p.Parents = []link{{"Topics", "/topics"}, {t.Name, "/topics/" + t.Name}, {"Records", "/topics/" + t.Name + "/records"}}
		p.Command = r.consumeCommand(t.Name, index, offset) + " --max-messages 1"
		return p
	})
}

func (r *request) record(leader int32, at inspect.Place) (page, error) {
	chosen := view(r.query.Get("view"))
	if !slices.Contains([]view{viewAuto, viewJSON, viewText, viewHex}, chosen) {
		return failed(http.StatusBadRequest, "The view must be json, text or hex."), nil
	}
	d, err := inspect.RecordAt.Ask(r.ctx, r.node, leader, at)
	if err != nil || d.Missing != "" {
		return notFound(d.Missing), err
	}
	base := recordURL(at.Topic, at.Partition, at.Offset)
	p := recordPage{Place: at, Facts: d.Facts, Key: newContent(d.Key, chosen, base+"/key"), Value: newContent(d.Value, chosen, base+"/value")}
	if d.Control == "" {
		p.Line = base + "/line"
	}
	headerView := viewText
	if chosen == viewHex {
		headerView = viewHex
	}
	for i, h := range d.Headers {
		p.Headers = append(p.Headers, recordHeader{newLine(h.Key, "").Text, newContent(h.Value, headerView, fmt.Sprint(base, "/header-", i))})
	}
	offer := func(text string, v view) menuItem {
		return menuItem{Text: text, URL: r.with("view", string(v)), Current: v == chosen}
	}
	p.Views = []menuItem{offer("Automatic", viewAuto), offer("Text", viewText), offer("Hex", viewHex)}
	p.Readers = readerList.gather(r, inspect.Readers, inspect.Filter{Record: at}, r.unfencedBrokers(), group.OffsetsTopic)
	return page{Title: fmt.Sprintf("Partition %d, offset %s", at.Partition, number(at.Offset)), Still: true, template: "record", data: p}, nil
}

// download sends a field of a record piece by piece, so that a slow viewer holds only one piece.
type download struct {
	r      *request
	leader int32
	at     inspect.FieldPlace
	piece  search.Piece
}

func (r *request) recordField(leader int32, at inspect.Place) (page, error) {
	start := inspect.FieldPlace{Place: at, Field: r.http.PathValue("field")}
	piece, err := inspect.PieceAt.Ask(r.ctx, r.node, leader, start)
	if err != nil || piece.Missing != "" {
		return notFound(piece.Missing), err
	}
	return page{download: &download{r, leader, start, piece}}, nil
}

// send stops at an error. The body is then shorter than Content-Length, which fails the download.
func (d *download) send(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Disposition", fmt.Sprintf(`attachment; filename="%.200s-%d-%d-%s.bin"`, d.at.Topic, d.at.Partition, d.at.Offset, d.at.Field))
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
	h.Set("Content-Length", strconv.Itoa(d.piece.Size))
	for {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout)) // else the first deadline stays
		n, err := w.Write(d.piece.Bytes)
		d.at.From += n
		if err != nil || d.at.From >= d.piece.Size {
			return
		}
		next, err := inspect.PieceAt.Ask(d.r.ctx, d.r.node, d.leader, d.at)
		if err != nil || next.Size != d.piece.Size || next.Checksum != d.piece.Checksum {
			return
		}
		d.piece = next
	}
}
