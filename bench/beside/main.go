package beside

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"sync"
)

// Main is the main function of a comparison. It adds the common flags to the caller's, measures each
// kind on fresh directories below dir, prints all figures, and exits if something went wrong. One
// call of measure runs at a time, until it returns or calls Figures.Turn.
func Main(measure func(dir string, k *Kind, out *Figures) error) {
	MainWithVariants(func(kinds []*Kind) []*Kind { return kinds }, measure)
}

// MainWithVariants is Main for a program that changes the list of kinds which the flags select.
func MainWithVariants(variants func([]*Kind) []*Kind, measure func(dir string, k *Kind, out *Figures) error) {
	s := selection{variants: variants}
	flag.StringVar(&s.libs, "kafka-libs", os.Getenv("KAFKA_LIBS"), "directory with the jars of Apache Kafka 4.4.0")
	flag.StringVar(&s.only, "only", "", "ottla or kafka: measure one of them")
	flag.StringVar(&s.binary, "ottla", "", "the binary of Ottla; it is built if there is none")
	flag.BoolVar(&s.journal, "journal", false, "also measure Ottla with ottla.log.journal.enable=true")
	flag.Func("other", "also measure this binary of Ottla, such as an earlier version; may be repeated", func(path string) error {
		s.others = append(s.others, path)
		return nil
	})
	flag.Parse()
	if err := compare(s, measure); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", filepath.Base(os.Args[0]), err)
		os.Exit(1)
	}
}

// selection says what to compare.
type selection struct {
	libs, only, binary string
	journal            bool
	others             []string
	variants           func([]*Kind) []*Kind
}

func (s selection) kinds(dir string) (kinds []*Kind, err error) {
	if s.only != "kafka" {
		k := OttlaBinary(s.binary)
		if s.binary == "" {
			if k, err = Ottla(dir); err != nil {
				return nil, err
			}
		}
		if kinds = append(kinds, k); s.journal {
			kinds = append(kinds, k.Variant("Journal", "ottla.log.journal.enable=true"))
		}
	}
	for i, path := range s.others {
		k := OttlaBinary(path)
		k.Name = fmt.Sprint("Other", i+1)
		kinds = append(kinds, k)
	}
	if s.only != "ottla" {
		kinds = append(kinds, Kafka(dir, s.libs))
	}
	return s.variants(kinds), nil
}

func compare(s selection, measure func(string, *Kind, *Figures) error) error {
	if s.libs == "" && s.only != "ottla" {
		return errors.New("set KAFKA_LIBS or -kafka-libs: export KAFKA_LIBS=$(test/interop/libs.sh)")
	}
	dir, err := os.MkdirTemp("", "ottla-bench")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	kinds, err := s.kinds(dir)
	if err != nil {
		return err
	}
	all, turns, errs := &table{kinds: kinds}, newTurns(len(kinds)), make([]error, len(kinds))
	var running sync.WaitGroup
	for i, k := range kinds {
		running.Go(func() {
			turns.await(i)
			defer turns.end(i, true /* finished */)
			if err := measure(dir, k, &Figures{all, i, turns}); err != nil {
				errs[i] = fmt.Errorf("%s: %w", k.Name, err)
				fmt.Fprintln(os.Stderr, errs[i])
			}
		})
	}
	running.Wait()
	all.print()
	return errors.Join(errs...)
}
