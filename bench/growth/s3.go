package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/env/real"
)

const (
	bucket    = "growth"
	region    = "us-east-1"
	accessKey = "bench"
	secretKey = "bench-secret"
)

// s3Server is SeaweedFS on loopback.
type s3Server struct {
	process  *beside.Node
	addr     string
	prefixes int // that runs have used
}

// start returns once the bucket exists.
func (s *s3Server) start(ctx context.Context, dir string) error {
	dir = filepath.Join(dir, "s3")
	addrs, err := real.FreeAddrs(8)
	identities := fmt.Sprintf(`{"identities":[{"name":"bench","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin"]}]}`, accessKey, secretKey)
	if err := errors.Join(err, os.Mkdir(dir, 0o755), os.WriteFile(dir+"/s3.json", []byte(identities), 0o600)); err != nil {
		return err
	}
	line := []string{
		"weed", "-logtostderr", "server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3", "-s3.ip.bind=127.0.0.1",
		"-s3.config=" + dir + "/s3.json", "-s3.port.iceberg=0", "-master.telemetry=false", "-master.peers=none", "-volume.minFreeSpace=0",
		"-master.volumeSizeLimitMB=1024", "-volume.max=32",
	}
	for i, part := range []string{"s3", "master", "volume", "filer"} {
		_, port, _ := net.SplitHostPort(addrs[2*i])
		_, grpcPort, _ := net.SplitHostPort(addrs[2*i+1])
		line = append(line, fmt.Sprintf("-%s.port=%s", part, port), fmt.Sprintf("-%s.port.grpc=%s", part, grpcPort))
	}
	s.process, s.addr = beside.NewProcess(line...), addrs[0]
	if err := s.process.Start(); err != nil {
		return fmt.Errorf("start SeaweedFS: %w; .ci/release growth installs it", err)
	}
	client, err := minio.New(s.addr, &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: region, MaxRetries: 1})
	if err != nil {
		return err
	}
	return beside.Retry(ctx, 50*time.Millisecond, func() error { return client.MakeBucket(ctx, bucket, minio.MakeBucketOptions{}) })
}

// login returns the options of a store on this server.
func (s *s3Server) login() []string {
	return []string{"s3.endpoint.url=http://" + s.addr, "s3.region=" + region, "aws.access.key.id=" + accessKey, "aws.secret.access.key=" + secretKey}
}

func (b *bench) stopS3() {
	if b.s3 != nil && b.s3.process != nil {
		b.s3.process.End(syscall.SIGKILL)
	}
}
