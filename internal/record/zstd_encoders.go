package record

import (
	"runtime"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// memoryPerEncoderByte keeps the encoders of one level to a sixteenth of the memory.
const memoryPerEncoderByte = 16

// zstdEncoders has the pool of each level.
var zstdEncoders = [...]*encoderPool{
	zstd.SpeedFastest:           newEncoderPool(zstd.SpeedFastest, 2<<20),
	zstd.SpeedDefault:           newEncoderPool(zstd.SpeedDefault, 4<<20),
	zstd.SpeedBetterCompression: newEncoderPool(zstd.SpeedBetterCompression, 8<<20),
	zstd.SpeedBestCompression:   newEncoderPool(zstd.SpeedBestCompression, 40<<20),
}

// encoderPool bounds the zstd encoders of one level, both busy and idle ones. A sync.Pool would keep an idle
// one for each core. The holder of an encoder waits for nothing.
type encoderPool struct {
	level        zstd.EncoderLevel
	encoderBytes int64 // about what one takes for a batch of 1 MB
	slots        *slots

	mu   sync.Mutex
	idle []*zstd.Encoder
}

func newEncoderPool(level zstd.EncoderLevel, encoderBytes int64) *encoderPool {
	return &encoderPool{level: level, encoderBytes: encoderBytes, slots: newSlots(2)}
}

// sizeForMemory allows an encoder for each core, as far as they fit.
func (p *encoderPool) sizeForMemory(bytes int64) {
	p.slots.growTo(min(int(bytes/memoryPerEncoderByte/p.encoderBytes), runtime.GOMAXPROCS(0)))
}

func (p *encoderPool) newEncoder() (*zstd.Encoder, error) {
	return zstd.NewWriter(nil, zstd.WithEncoderLevel(p.level), zstd.WithEncoderConcurrency(1), zstd.WithLowerEncoderMem(true), zstd.WithEncoderCRC(false))
}

// encode appends src, compressed, to dst.
func (p *encoderPool) encode(dst, src []byte) ([]byte, error) {
	var e *zstd.Encoder
	isShared := !unshared.Load()
	if isShared {
		p.slots.acquire()
		defer p.slots.release()
		e = p.takeIdle()
	}
	if e == nil {
		var err error
		if e, err = p.newEncoder(); err != nil {
			return dst, err
		}
	}
	dst = e.EncodeAll(src, dst)
	if isShared {
		p.putIdle(e)
	}
	return dst, nil
}

func (p *encoderPool) takeIdle() *zstd.Encoder {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return nil
	}
	e := p.idle[len(p.idle)-1]
	p.idle = p.idle[:len(p.idle)-1]
	return e
}

func (p *encoderPool) putIdle(e *zstd.Encoder) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, e)
}
