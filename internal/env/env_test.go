package env

import "testing"

func TestSizeClassesWasteAtMostAQuarter(t *testing.T) {
	last := -1
	for n := 0; n <= maxPooledBytes; n += 1 + n/100 {
		class, size := classOf(n)
		if size < n || n > minPooledBytes && size > n+n/4+1 {
			t.Fatalf("%d bytes get a buffer of %d", n, size)
		}
		if class < last || class > last+1 {
			t.Fatalf("%d bytes are in class %d after class %d", n, class, last)
		}
		last = class
	}
	if class, size := classOf(maxPooledBytes); class != len(pools)-1 || size != maxPooledBytes {
		t.Errorf("the largest buffer has %d bytes and is in class %d of %d", size, class, len(pools))
	}
}

func TestOwnership(t *testing.T) {
	Poison.Store(true)
	defer Poison.Store(false)
	b := NewBuffer(100)
	b.Retain()
	b.Release()
	clear(b.B)
	kept := b.B
	b.B = b.B[10:20] // an owner may reslice B
	b.Release()
	if kept[99] != 0xdb {
		t.Error("a released buffer is readable")
	}
	mustPanic(t, "released twice", b.Release)
	mustPanic(t, "retained after its release", b.Retain)
}

func mustPanic(t *testing.T, what string, fn func()) {
	defer func() {
		if recover() == nil {
			t.Errorf("no panic: %s", what)
		}
	}()
	fn()
}

// The pool reuses a large buffer for a smaller request, and drops buffers that stay unused.
func TestLargePool(t *testing.T) {
	s := &largePool{watchingGC: true} // the test calls trim in place of the GC
	buffer := func(n int) *Buffer {
		class, size := classOf(n)
		return &Buffer{backing: make([]byte, size), class: class}
	}
	take := func(n int) *Buffer {
		class, _ := classOf(n)
		return s.get(class)
	}
	one, two := buffer(1<<20), buffer(1<<20)
	s.put(one)
	s.put(two)
	if b := take(600 << 10); b != two {
		t.Error("get did not return the most recently used buffer")
	}
	if take(300<<10) != nil || take(2<<20) != nil {
		t.Error("get returned a buffer of an unsuitable size")
	}
	s.put(two)
	s.trim() // both were used during this cycle
	if b := take(1 << 20); b != two {
		t.Error("trim dropped a buffer that was in use")
	}
	s.put(two)
	s.trim()
	if take(1<<20) != two || take(1<<20) != nil {
		t.Error("trim kept an unused buffer")
	}
}
