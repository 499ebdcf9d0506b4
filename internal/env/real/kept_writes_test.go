package real

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
)

func TestKeptWritesMatchTheFile(t *testing.T) {
	e, dir, random := New(Options{}), t.TempDir(), rand.NewChaCha8([32]byte{})
	f, r := limitedFile(t, e, dir), rand.New(random)
	other := limitedFile(t, e, t.TempDir())
	other.disk = f.disk
	takeAll(f.disk.consumerReads)
	source := make([]byte, 1<<20)
	_, _ = random.Read(source)
	end, hits := int64(0), 0
	for step := range 1500 {
		b := source[r.IntN(1000):][:1+r.IntN(20_000)]
		var err error
		switch r.IntN(30) {
		case 0:
			end = r.Int64N(end + 1)
			err = f.Truncate(end)
		case 1:
			at := max(end-r.Int64N(50_000), 0)
			_, err = f.WriteAt(b, at)
			end = max(end, at+int64(len(b)))
		case 2, 3, 4:
			_, err = other.WriteAt(source[r.IntN(len(source)):], 0) // turns the ring
		default:
			_, err = f.WriteAt(b, end)
			end += int64(len(b))
		}
		if err != nil {
			t.Fatal(err)
		}
		at := max(end-r.Int64N(100_000), 0)
		got := make([]byte, r.Int64N(end-at+1000))
		if !f.readKept(got, at, int64(len(got))) {
			continue
		}
		hits++
		want := make([]byte, len(got))
		if _, err := f.File.ReadAt(want, at); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("step %d: %d bytes at %d differ from the file: %v", step, len(got), at, err)
		}
	}
	if hits < 300 {
		t.Errorf("the ring has served %d reads", hits)
	}
}

func TestTheRingForgetsWhatItOverwrites(t *testing.T) {
	f := limitedFile(t, New(Options{}), t.TempDir())
	takeAll(f.disk.consumerReads)
	const size = keptBytes / 5
	for i := range int64(6) {
		if _, err := f.WriteAt(make([]byte, size), i*size); err != nil {
			t.Fatal(err)
		}
	}
	if f.readKept(nil, 0, 1) || !f.readKept(nil, size, 5*size) {
		t.Errorf("the ring has %v", f.kept.list)
	}
}

func TestKeptWritesAreSentWithoutTheDisk(t *testing.T) {
	for _, size := range []int{100, 1 << 20} { // below and above the size for sendfile
		e := New(Options{})
		f, written := limitedFile(t, e, t.TempDir()), bytes.Repeat([]byte("0123456789"), size/10)
		for _, s := range []slots{f.disk.consumerReads, f.disk.cachedReads, f.disk.reads} {
			takeAll(s)
		}
		if _, err := f.WriteAt(written, 7); err != nil {
			t.Fatal(err)
		}
		part := env.Part{File: f.WithClass(env.ConsumerRead), Offset: 7, Length: int64(len(written))}
		server, client := fileSender{newEcho(), part, make(chan struct{}, 1), make(chan struct{}, 1)}, collect{newEcho()}
		c := e.Net().Dial(listen(t, e, env.ListenOptions{}, server).Addr(), env.DialOptions{}, client)
		c.Send(env.Outgoing{})
		if got := <-client.got; string(got) != string(written) {
			t.Errorf("the response of %d bytes differs from the %d that were written", len(got), len(written))
		}
		c.Close()
	}
}
