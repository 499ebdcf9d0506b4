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

// checksums are sent with a request, so that the store can verify its body. Either may be empty.
type checksums struct{ md5Base64, sha256Hex string }

// checksumsOf computes the checksums of a body, which takes an extra read before the body is sent.
// It uses Content-MD5 because that is the only checksum that S3 and all compatible servers verify.
// The exception is Amazon's directory buckets, which get a SHA-256 instead.
func (s *s3) checksumsOf(body *io.SectionReader) (c checksums, err error) {
	md5Hash, sha256Hash := md5.New(), sha256.New()
	var hashes []io.Writer
	if s.sendMD5 {
		hashes = append(hashes, md5Hash)
	}
	if s.signPayload {
		hashes = append(hashes, sha256Hash)
	}
	buf := env.NewBuffer(pieceBytes)
	defer buf.Release()
	n, err := io.CopyBuffer(io.MultiWriter(hashes...), io.NewSectionReader(body, 0, body.Size()), buf.B)
	if err == nil && n < body.Size() {
		err = io.ErrUnexpectedEOF
	}
	if s.sendMD5 {
		c.md5Base64 = base64.StdEncoding.EncodeToString(md5Hash.Sum(nil))
	}
	if s.signPayload {
		c.sha256Hex = hex.EncodeToString(sha256Hash.Sum(nil))
	}
	return c, err
}

// send uploads an object or one of its parts: it waits for the rate limit, computes the checksums,
// and then makes the API call with retries.
func (s *s3) send(r request, body *io.SectionReader, call func(attempt, io.Reader, checksums) error) error {
	if err := r.pace(body.Size()); err != nil {
		return err
	}
	sums, err := s.checksumsOf(body)
	if err != nil {
		return err
	}
	return r.call(func(a attempt) error { return s.classify(call(a, a.watch(body), sums)) })
}

func (s *s3) put(r request, body *io.SectionReader, ifAbsent bool) error {
	var condition minio.PutObjectOptions // for the request that makes the object appear
	if ifAbsent {
		condition.SetMatchETagExcept("*")
	}
	options := condition
	options.DisableContentSha256, options.StorageClass = true, s.opts.StorageClass
	if partBytes := cmp.Or(s.opts.PartBytes, defaultPartBytes); body.Size() > partBytes {
		return s.putParts(r, pieces(body, partBytes), condition)
	}
	return s.send(r, body, func(a attempt, data io.Reader, c checksums) error {
		_, err := s.client.PutObject(a.ctx, s.opts.Bucket, r.key, data, body.Size(), c.md5Base64, c.sha256Hex, options)
		return err
	})
}

// putParts makes a multipart upload. It aborts an upload that fails, because the store charges for
// the parts until then. If the abort fails too, the next upload of the same key tries again.
func (s *s3) putParts(r request, parts []*io.SectionReader, condition minio.PutObjectOptions) error {
	if _, failed := s.keysToAbort.LoadAndDelete(r.key); failed {
		// An error is ignored: listing uploads needs a permission that the upload itself does not.
		_ = s.abortUploads(r)
	}
	var uploadID string
	err := r.call(func(a attempt) (err error) {
		uploadID, err = s.client.NewMultipartUpload(a.ctx, s.opts.Bucket, r.key, minio.PutObjectOptions{StorageClass: s.opts.StorageClass})
		return s.classify(err)
	})
	if err != nil {
		return err
	}
	if err = s.sendParts(r, uploadID, parts, condition); err != nil && s.abort(r, r.key, uploadID) != nil {
		s.keysToAbort.Store(r.key, true)
	}
	return err
}

func (s *s3) sendParts(r request, id string, parts []*io.SectionReader, condition minio.PutObjectOptions) error {
	sent := make([]minio.CompletePart, len(parts))
	for i, part := range parts {
		err := s.send(r, part, func(a attempt, data io.Reader, c checksums) error {
			stored, err := s.client.PutObjectPart(a.ctx, s.opts.Bucket, r.key, id, i+1, data, part.Size(),
				minio.PutObjectPartOptions{Md5Base64: c.md5Base64, Sha256Hex: c.sha256Hex, DisableContentSha256: true})
			sent[i] = minio.CompletePart{PartNumber: i + 1, ETag: stored.ETag}
			return err
		})
		if err != nil {
			return err
		}
	}
	return r.call(func(a attempt) error {
		_, err := s.client.CompleteMultipartUpload(a.ctx, s.opts.Bucket, r.key, id, sent, condition)
		return s.classify(err)
	})
}

func (s *s3) abort(r request, key, id string) error {
	return r.call(func(a attempt) error { return s.classify(s.client.AbortMultipartUpload(a.ctx, s.opts.Bucket, key, id)) })
}

// abortUploads aborts the uploads whose keys start with r.key. MinIO finds them only if that is a
// whole key.
func (s *s3) abortUploads(r request) error {
	s.keysToAbort.Delete(r.key)
	listed := r.key
	if s.directoryBucket {
		listed = r.key[:strings.LastIndex(r.key, "/")+1]
	}
	const pageSize = 1000
	for page := (minio.ListMultipartUploadsResult{IsTruncated: true}); page.IsTruncated; {
		afterKey, afterID := page.NextKeyMarker, page.NextUploadIDMarker
		err := r.call(func(a attempt) (err error) {
			page, err = s.client.ListMultipartUploads(a.ctx, s.opts.Bucket, listed, afterKey, afterID, "", pageSize)
			return s.classify(err)
		})
		if err != nil || len(page.Uploads) == 0 {
			return err
		}
		for _, upload := range page.Uploads {
			// Never abort an upload outside the prefix: it may be another broker's, and in
			// progress.
			if !strings.HasPrefix(upload.Key, listed) {
				return fmt.Errorf("the object store ignores the prefix, and lists the upload of %s", upload.Key)
			}
			if !strings.HasPrefix(upload.Key, r.key) {
				continue
			}
			if err := s.abort(r, upload.Key, upload.UploadID); err != nil {
				return err
			}
		}
	}
	return nil
}
