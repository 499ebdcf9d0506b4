//go:build interop

package wording

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
)

// A string is borrowed if it shares runWords consecutive words with one of Kafka's. It is also borrowed
// if it has at least sentenceWords words, and one of Kafka's has exactly the same ones.
const runWords, sentenceWords = 7, 4

// placeholder matches the placeholders of SLF4J, of format strings, and of javac's concatenation.
var placeholder = regexp.MustCompile(`\{\}|%[-+#*0-9.\[\]]*[a-zA-Z]|\x01`)

func words(text string) (all []string) {
	for word := range strings.FieldsSeq(strings.ToLower(placeholder.ReplaceAllString(text, " "))) {
		word = strings.TrimFunc(word, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
		if word != "" {
			all = append(all, word)
		}
	}
	return all
}

// phrases returns the sequences of words by which text is compared.
func phrases(text string) (all []string) {
	if strings.Count(text, " ") < sentenceWords-1 {
		return nil
	}
	w := words(text)
	if len(w) >= sentenceWords && len(w) < runWords {
		return []string{strings.Join(w, " ")}
	}
	for i := 0; i+runWords <= len(w); i++ {
		all = append(all, strings.Join(w[i:i+runWords], " "))
	}
	return all
}

// exception is a line of testdata/exceptions.txt.
type exception struct {
	kind, file, phrase string
	used               bool
}

func readExceptions(t *testing.T) (all []*exception) {
	text, err := os.ReadFile("testdata/exceptions.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if strings.TrimSpace(line) == "" || strings.HasPrefix(line, "#") {
			continue
		}
		f := strings.Split(strings.TrimSpace(line), " | ")
		if len(f) != 4 || !slices.Contains([]string{"testcontainers", "error", "tool", "format"}, f[0]) {
			t.Fatalf("testdata/exceptions.txt: want KIND | FILE | PHRASE | REASON, got %s", line)
		}
		all = append(all, &exception{kind: f[0], file: f[1], phrase: f[2]})
	}
	return all
}

func TestMessagesAreOurOwn(t *testing.T) {
	kafka := map[string]bool{}
	for _, text := range kafkaStrings(t) {
		for _, phrase := range phrases(text) {
			kafka[phrase] = true
		}
	}
	literals, exceptions, kept := productLiterals(t), readExceptions(t), map[string]int{}
	if len(kafka) < 50_000 || len(literals) < 5_000 {
		t.Fatalf("read only %d phrases of Kafka's and %d literals of ours", len(kafka), len(literals))
	}
	for _, l := range literals {
		ours := phrases(l.text)
		shared := slices.IndexFunc(ours, func(phrase string) bool { return kafka[phrase] })
		if shared < 0 {
			continue
		}
		i := slices.IndexFunc(exceptions, func(e *exception) bool { return e.file == l.file && e.phrase == ours[shared] })
		if i < 0 || l.inLog && exceptions[i].kind != "testcontainers" {
			t.Errorf("%s:%d shares %q with Kafka: write the message anew", l.file, l.line, ours[shared])
			continue
		}
		exceptions[i].used = true
		kept[exceptions[i].kind]++
	}
	for _, e := range exceptions {
		if !e.used {
			t.Errorf("%s no longer shares %q: remove it from testdata/exceptions.txt", e.file, e.phrase)
		}
	}
	t.Logf("strings kept as exceptions: %v", kept)
}

func TestLiteralsAreJoinedAndClassified(t *testing.T) {
	got, err := fileLiterals("a.go", `package a
func f() { log.Info("one two " + x + " three, %s four"); g("five") }`)
	want := []literal{{"a.go", 2, "one two {} three, %s four", true}, {"a.go", 2, "five", false}}
	if err != nil || !slices.Equal(got, want) {
		t.Fatalf("got %v, %v", got, err)
	}
	if got := phrases(want[0].text); !slices.Equal(got, []string{"one two three four"}) {
		t.Errorf("phrases: %q", got)
	}
}
