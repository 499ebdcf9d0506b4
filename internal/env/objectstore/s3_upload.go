package objectstore

import (
	"cmp"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/ottla-io/ottla/internal/env"
)

const defaultPartBytes = 25 << 20

// checksums are what the store compares a request's body with. Either may be empty.
type checksums struct{ md5Base64, sha256Hex string }

// checksumsOf reads a body once before it is sent. Content-MD5 is the one checksum that S3 and all
// compatible servers verify, except for Amazon's directory buckets.
func (s *s3) checksumsOf(body *io.SectionReader) (c checksums, err error) {
	weak, strong := md5.New(), sha256.New()
	var hashes []io.Writer
	if s.sendMD5 {
		hashes = append(hashes, weak)
	}
	if s.signPayload {
		hashes = append(hashes, strong)
	}
	buf := env.NewBuffer(pieceBytes)
	defer buf.Release()
	n, err := io.CopyBuffer(io.MultiWriter(hashes...), io.NewSectionReader(body, 0, body.Size()), buf.B)
	if err == nil && n < body.Size() {
		err = io.ErrUnexpectedEOF
	}
	if s.sendMD5 {
		c.md5Base64 = base64.StdEncoding.EncodeToString(weak.Sum(nil))
	}
	if s.signPayload {
		c.sha256Hex = hex.EncodeToString(strong.Sum(nil))
	}
	return c, err
}

// send makes the API call that carries an object or one of its parts.
func (s *s3) send(r request, body *io.SectionReader, call func(attempt, io.Reader, checksums) error) error {
	if err := r.pace(body.Size()); err != nil {
		return err
	}
	sums, err := s.checksumsOf(body)
	if err != nil {
		return err
	}
	return r.call(func(a attempt) error { return s.explain(call(a, a.watch(body), sums)) })
}

func (s *s3) put(r request, body *io.SectionReader) error {
	options := minio.PutObjectOptions{DisableContentSha256: true, StorageClass: s.o.StorageClass}
	if partBytes := cmp.Or(s.o.PartBytes, defaultPartBytes); body.Size() > partBytes {
		return s.putParts(r, pieces(body, partBytes), options)
	}
	return s.send(r, body, func(a attempt, data io.Reader, c checksums) error {
		_, err := s.client.PutObject(a.ctx, s.o.Bucket, r.key, data, body.Size(), c.md5Base64, c.sha256Hex, options)
		return err
	})
}

// putParts makes a multipart upload. The store bills the parts of a failed one until it is aborted.
func (s *s3) putParts(r request, parts []*io.SectionReader, options minio.PutObjectOptions) error {
	if _, failed := s.unaborted.LoadAndDelete(r.key); failed {
		_ = s.abortUploads(r) // needs a permission that uploads can do without
	}
	var id string
	err := r.call(func(a attempt) (err error) {
		id, err = s.client.NewMultipartUpload(a.ctx, s.o.Bucket, r.key, options)
		return s.explain(err)
	})
	if err != nil {
		return err
	}
	if err = s.sendParts(r, id, parts); err != nil && s.abort(r, r.key, id) != nil {
		s.unaborted.Store(r.key, true)
	}
	return err
}

func (s *s3) sendParts(r request, id string, parts []*io.SectionReader) error {
	sent := make([]minio.CompletePart, len(parts))
	for i, part := range parts {
		err := s.send(r, part, func(a attempt, data io.Reader, c checksums) error {
			stored, err := s.client.PutObjectPart(a.ctx, s.o.Bucket, r.key, id, i+1, data, part.Size(),
				minio.PutObjectPartOptions{Md5Base64: c.md5Base64, Sha256Hex: c.sha256Hex, DisableContentSha256: true})
			sent[i] = minio.CompletePart{PartNumber: i + 1, ETag: stored.ETag}
			return err
		})
		if err != nil {
			return err
		}
	}
	return r.call(func(a attempt) error {
		_, err := s.client.CompleteMultipartUpload(a.ctx, s.o.Bucket, r.key, id, sent, minio.PutObjectOptions{})
		return s.explain(err)
	})
}

func (s *s3) abort(r request, key, id string) error {
	return r.call(func(a attempt) error { return s.explain(s.client.AbortMultipartUpload(a.ctx, s.o.Bucket, key, id)) })
}

func (s *s3) abortUploads(r request) error {
	s.unaborted.Delete(r.key)
	const pageSize = 1000
	for page := (minio.ListMultipartUploadsResult{IsTruncated: true}); page.IsTruncated; {
		afterKey, afterID := page.NextKeyMarker, page.NextUploadIDMarker
		err := r.call(func(a attempt) (err error) {
			page, err = s.client.ListMultipartUploads(a.ctx, s.o.Bucket, r.key, afterKey, afterID, "", pageSize)
			return s.explain(err)
		})
		if err != nil || len(page.Uploads) == 0 {
			return err
		}
		for _, upload := range page.Uploads {
			if !strings.HasPrefix(upload.Key, r.key) { // it may be another broker's, and in progress
				return fmt.Errorf("the object store ignores the prefix, and lists the upload of %s", upload.Key)
			}
			if err := s.abort(r, upload.Key, upload.UploadID); err != nil {
				return err
			}
		}
	}
	return nil
}
