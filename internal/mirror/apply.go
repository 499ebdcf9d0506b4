package mirror

import (
	"maps"
	"slices"
	"sync"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
)

func entriesOf(img *image.Image) map[string]string {
	return img.Configs.Get(image.ResourceBroker, mirrorledger.Resource)
}

// changedEntries returns the keys of the ledger's entries that a delta sets or removes, and of those whose topics it changes.
func changedEntries(d *image.Delta, img *image.Image) (keys []string) {
	before, after := entriesOf(d.Base()), entriesOf(img)
	if len(before)+len(after) == 0 {
		return nil
	}
	for _, t := range d.Topics().Changed() {
		if key := mirrorledger.TopicKey(t.New.Name); after[key] != "" {
			keys = append(keys, key)
		}
	}
	if !slices.Contains(d.Configs(), image.ConfigResource{Type: image.ResourceBroker, Name: mirrorledger.Resource}) {
		return keys
	}
	for key, text := range after {
		if text != before[key] {
			keys = append(keys, key)
		}
	}
	for key := range before {
		if _, stays := after[key]; !stays {
			keys = append(keys, key)
		}
	}
	return keys
}

// unapplied collects what the loader has published since the service's queue last looked.
type unapplied struct {
	mu   sync.Mutex
	img  *image.Image
	keys []string // of the entries to apply again
}

func (u *unapplied) add(img *image.Image, keys []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.img, u.keys = img, append(u.keys, keys...)
}

func (u *unapplied) latest() *image.Image {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.img
}

func (u *unapplied) take() (*image.Image, []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	keys := u.keys
	u.keys = nil
	return u.img, keys
}

// OnMetadataUpdate implements image.Publisher.
func (s *Service) OnMetadataUpdate(d *image.Delta, img *image.Image, _ image.Manifest) {
	keys := changedEntries(d, img)
	for _, t := range d.Topics().Deleted() {
		if key := mirrorledger.TopicKey(t.Name); entriesOf(img)[key] != "" {
			keys = append(keys, key)
		}
	}
	s.unapplied.add(img, keys)
	if len(entriesOf(img))+len(entriesOf(d.Base())) > 0 && s.isPending.CompareAndSwap(false, true) {
		s.queue.Post("image", func() {
			s.isPending.Store(false)
			s.applyLatest()
		})
	}
}

// applyLatest brings the mirrors in line with the latest image. It reads only the entries that have changed, or
// whose topics have.
func (s *Service) applyLatest() {
	img, keys := s.unapplied.take()
	if s.closed {
		return
	}
	s.img, s.entries = img, entriesOf(img)
	if len(keys) == 0 {
		return
	}
	topics := map[string]bool{}
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if name, isTopic := mirrorledger.TopicOf(key); isTopic {
			topics[name] = true
		} else if name, isMirror := mirrorledger.MirrorOf(key); isMirror {
			s.applyMirror(name, s.entries[key], topics)
		}
	}
	mirrors := sortedValues(s.mirrors)
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		t := s.storedTopic(name)
		for _, m := range mirrors {
			if t != nil && t.Mirror == m.name {
				m.setTopic(name, t)
			} else if m.topics[name] != nil {
				m.setTopic(name, nil)
			}
		}
	}
	if s.ticker == nil {
		s.tick()
	}
}

// applyMirror takes a mirror's stored definition, which is empty after its deletion. It adds the topics that the
// definition may concern.
func (s *Service) applyMirror(name, text string, topics map[string]bool) {
	m := s.mirrors[name]
	switch {
	case text == "" && m != nil:
		m.close()
		delete(s.mirrors, name)
	case text != "" && m == nil:
		s.mirrors[name] = newMirror(s, name)
		s.mirrors[name].applyDefinition(text)
		s.addUnowned(topics)
	case text != "" && text != m.text:
		m.applyDefinition(text)
		for topic := range m.topics {
			topics[topic] = true
		}
	}
}

// addUnowned adds the topics that have an entry, but belong to no mirror yet.
func (s *Service) addUnowned(topics map[string]bool) {
	mirrors := sortedValues(s.mirrors)
	for key := range s.entries {
		name, isTopic := mirrorledger.TopicOf(key)
		if isTopic && !slices.ContainsFunc(mirrors, func(m *mirror) bool { return m.topics[name] != nil }) {
			topics[name] = true
		}
	}
}

// storedTopic returns a local topic with its entry, or nil if it has none that can be read.
func (s *Service) storedTopic(name string) *topic {
	text, local := s.entries[mirrorledger.TopicKey(name)], s.img.Topics.ByName(name)
	entry, err := mirrorledger.ParseTopic(text)
	if err != nil || local == nil || local.ID != entry.ID {
		return nil
	}
	return &topic{Topic: entry, name: name, text: text, local: local}
}
