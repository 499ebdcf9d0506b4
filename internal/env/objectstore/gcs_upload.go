package objectstore

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"strings"

	"github.com/ottla-io/ottla/internal/env"
)

// gcsObject describes an object. The service refuses an upload whose data has another CRC32C.
type gcsObject struct {
	Name   string `json:"name"`
	CRC32C string `json:"crc32c"`
}

// confirm fails unless the service has stored the object that was sent.
func (o gcsObject) confirm(stored gcsObject, err error) error {
	if err == nil && stored.CRC32C != o.CRC32C {
		return fmt.Errorf("%w: the stored object has the CRC32C %q, not %q", env.ErrDamagedInTransit, stored.CRC32C, o.CRC32C)
	}
	return err
}

func (g *gcs) put(r request, body *io.SectionReader, ifAbsent bool) error {
	checksum, err := sum(crc32.New(crc32.MakeTable(crc32.Castagnoli)), body)
	if err != nil {
		return err
	}
	object := gcsObject{r.key, base64.StdEncoding.EncodeToString(checksum)}
	description, _ := json.Marshal(object) // it has only strings
	address := g.uploadURL + "?"
	if ifAbsent {
		address += "ifGenerationMatch=0&"
	}
	if body.Size() > g.chunkBytes {
		return g.putChunks(r, address+"uploadType=resumable", object, description, body)
	}
	if err := r.pace(body.Size()); err != nil {
		return err
	}
	boundary := rand.Text()
	head := fmt.Sprintf("--%s\r\nContent-Type: application/json\r\n\r\n%s\r\n--%[1]s\r\nContent-Type: application/octet-stream\r\n\r\n", boundary, description)
	tail := "\r\n--" + boundary + "--\r\n"
	return r.call(func(a attempt) error {
		return object.confirm(doJSON[gcsObject](a.ctx, g, gcsCall{
			method: http.MethodPost, url: address + "uploadType=multipart", header: map[string]string{"Content-Type": "multipart/related; boundary=" + boundary},
			body: io.MultiReader(strings.NewReader(head), a.watch(body), strings.NewReader(tail)), size: int64(len(head)+len(tail)) + body.Size(),
		}))
	})
}

// putChunks makes a resumable upload. A retry sends its whole chunk again, because the service skips the
// bytes that it has.
func (g *gcs) putChunks(r request, address string, object gcsObject, description []byte, body *io.SectionReader) error {
	var session string
	err := r.call(func(a attempt) error {
		resp, err := g.do(a.ctx, gcsCall{
			method: http.MethodPost, url: address, header: map[string]string{"Content-Type": "application/json"},
			body: bytes.NewReader(description), size: int64(len(description)),
		})
		if err != nil {
			return err
		}
		session = resp.Header.Get("Location")
		return resp.Body.Close()
	})
	for offset := int64(0); err == nil && offset < body.Size(); {
		size := min(g.chunkBytes, body.Size()-offset)
		if err = r.pace(size); err == nil {
			offset, err = g.putChunk(r, session, object, body, offset, size)
		}
	}
	return err
}

// putChunk returns the offset of the next chunk, which is the object's size only once the object exists.
func (g *gcs) putChunk(r request, session string, object gcsObject, body *io.SectionReader, offset, size int64) (next int64, _ error) {
	var damage error // ends the session, so that a retry would hide the cause
	err := r.call(func(a attempt) error {
		resp, err := g.do(a.ctx, gcsCall{
			method: http.MethodPut, url: session, body: a.watch(io.NewSectionReader(body, offset, size)), size: size,
			header: map[string]string{"Content-Range": fmt.Sprintf("bytes %d-%d/%d", offset, offset+size-1, body.Size())},
		})
		switch {
		case err == nil && resp.StatusCode == statusIncomplete:
			defer resp.Body.Close()
			var last int64 // the service may keep less than it got
			if _, err := fmt.Sscanf(resp.Header.Get("Range"), "bytes=0-%d", &last); err != nil || last < offset || last+1 >= body.Size() {
				return fmt.Errorf("the upload makes no progress at byte %d", offset)
			}
			next = last + 1
		case err == nil:
			next, err = body.Size(), object.confirm(decode[gcsObject](resp))
		}
		if errors.Is(err, env.ErrDamagedInTransit) {
			damage, err = err, nil
		}
		return err
	})
	return next, errors.Join(err, damage)
}
