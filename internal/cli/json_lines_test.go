package cli

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/ottlatest"
)

// expectWrite gives lines to console-producer. The pattern is for its standard error.
func expectWrite(t *testing.T, flags, lines string, wantCode int, pattern string) {
	t.Helper()
	var out strings.Builder
	code := run(t.Context(), strings.Fields("ottla console-producer "+flags), strings.NewReader(lines), &out, &out)
	if code != wantCode || !regexp.MustCompile(pattern).MatchString(out.String()) {
		t.Errorf("%s: want exit code %d and %s, got %d and:\n%s", flags, wantCode, pattern, code, &out)
	}
}

func TestRecordsAreCopiedThroughJSONLines(t *testing.T) {
	t.Parallel()
	forEver := ottlatest.TopicWith("t", 3, map[string]string{"retention.ms": "-1"})
	from, to := ottlatest.Start(t, forEver), ottlatest.Start(t, forEver)
	from.Produce("t",
		ottlatest.Record{Partition: 2, Timestamp: time.UnixMilli(1000), Key: []byte{}, Value: []byte("\xff\x00x"), Headers: []ottlatest.Header{{Key: "h"}}},
		ottlatest.Record{Partition: 2, Timestamp: time.UnixMilli(500), Key: []byte("a\nb")})
	const want = `{"topic":"t","partition":2,"offset":0,"timestamp":1000,"key":"","value":{"base64":"/wB4"},"headers":[{"key":"h","value":null}]}
{"topic":"t","partition":2,"offset":1,"timestamp":500,"key":"a\nb","value":null,"headers":[]}
`
	const read = "ottla console-consumer --topic t --json --from-beginning --exit-at-end -b "
	expectResult(t, read+from.BootstrapServers(), 0, "^"+regexp.QuoteMeta(want)+"Processed")
	expectWrite(t, "--json --topic t -b "+to.BootstrapServers(), want, 0, `^$`)
	expectResult(t, read+to.BootstrapServers(), 0, "^"+regexp.QuoteMeta(want)+"Processed")
}

func TestJSONLinesLeaveOutAbortedRecords(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("t", 1))
	client, err := kgo.NewClient(kgo.SeedBrokers(c.BootstrapServers()), kgo.TransactionalID("x"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, err := range []error{
		client.BeginTransaction(), client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(), client.EndTransaction(t.Context(), kgo.TryAbort),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	read := "ottla console-consumer --topic t --json --from-beginning --exit-at-end -b " + c.BootstrapServers()
	expectResult(t, read, 0, "total of 0 messages")
	expectResult(t, read+" --isolation-level read_uncommitted", 0, "total of 1 messages")
}

func TestJSONLinesWaitForAnOpenTransaction(t *testing.T) {
	for end, wantAll := range map[kgo.TransactionEndTry]int{kgo.TryCommit: 3, kgo.TryAbort: 2} {
		synctest.Test(t, func(t *testing.T) {
			c := ottlatest.Start(t, ottlatest.InMemory(), ottlatest.Topic("t", 1))
			read := func(flags string, wantCode int, pattern string) {
				var out timedOutput
				args := strings.Fields("ottla console-consumer --topic t --json -b " + c.BootstrapServers() + " " + flags)
				code := run(admin.WithDialer(t.Context(), c.DialContext), args, nil, io.Discard, &out)
				if code != wantCode || !regexp.MustCompile("(?s)"+pattern).Match(out.text) {
					t.Errorf("%s: want exit code %d and %s, got %d and:\n%s", flags, wantCode, pattern, code, out.text)
				}
			}
			client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.Dialer(c.DialContext), kgo.TransactionalID("x"), kgo.TransactionTimeout(15*time.Minute))
			needs(t, err)
			defer client.Close()
			c.Produce("t", ottlatest.Record{Timestamp: time.Now().Add(-3 * time.Hour)})
			needs(t, client.BeginTransaction())
			needs(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Timestamp: time.Now().Add(-time.Hour)}).FirstErr())
			c.Produce("t", ottlatest.Record{})

			const held = "Waiting for an open transaction.*t-0.*has held back the records from offset"
			for _, flags := range []string{"--from-beginning --exit-at-end", "--until 30m", "--since 30m --exit-at-end", "--tail 1 --exit-at-end", "--group g --exit-at-end"} {
				read(flags, 1, held)
			}
			read("--until 2h", 0, "^Processed a total of 1 ")
			read("--until 0s --isolation-level read_committed", 0, "^Processed a total of 1 ")
			read("--until 0s --command-property isolation.level=read_committed", 0, "^Processed a total of 1 ")

			time.AfterFunc(30*time.Second, func() { _ = client.EndTransaction(t.Context(), end) }) // the read fails without it
			read("--from-beginning --exit-at-end", 0, fmt.Sprintf("Processed a total of %d ", wantAll))
		})
	}
}

func TestARecordGoesToThePartitionThatIsNamed(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("t", 4))
	flags := "--topic t -b " + c.BootstrapServers()
	// The key k belongs in partition 0.
	expectWrite(t, flags+" --json", `{"partition":1,"key":"k","value":"no topic"}
{"topic":"t","partition":2,"key":"k","value":"same topic"}
{"topic":"dead","partition":3,"key":"k","value":"other topic"}`, 0, `^$`)
	expectWrite(t, flags+" --json --partition 3", `{"partition":1,"value":"flag"}`, 0, `^$`)
	expectWrite(t, flags+" --partition 3", "text", 0, `^$`)
	expectWrite(t, flags+" --partition 4", "lost", 1, `no partition 4, only 0 to 3`)
	expectWrite(t, flags+" --partition -1", "lost", 1, `0 or more`)
	expectWrite(t, flags+" --json --partition 3", "{\"value\":\"before\"}\n{\"vaule\":\"bad\"}\n{\"value\":\"after\"}", 1, `^line 2 `)
	got := map[string]int{}
	for _, r := range c.Records("t") {
		got[string(r.Value)] = r.Partition
	}
	if want := "map[before:3 flag:3 no topic:1 other topic:0 same topic:2 text:3]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestARecordThatRetentionWouldDeleteIsRefused(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.User("shop", "secret"), ottlatest.Allow("shop", "Write", ottlatest.OnTopic("hidden")),
		ottlatest.Topic("week", 1), ottlatest.Topic("hidden", 1),
		ottlatest.TopicWith("stamped", 1, map[string]string{"message.timestamp.type": "LogAppendTime"}))
	daysOld := func(days int) string {
		return fmt.Sprintf(`{"key":"k","value":"v","timestamp":%d}`, time.Now().AddDate(0, 0, -days).UnixMilli())
	}
	flags := "--json -b " + c.BootstrapServers() + " --command-config "
	admin := flags + c.ClientFile() + " --topic "
	expectWrite(t, admin+"week", daysOld(6), 0, `^$`)
	expectWrite(t, admin+"week", daysOld(8), 1, `older than retention.ms=604800000.*del\(.timestamp\)`)
	expectWrite(t, admin+"created", daysOld(8), 1, `older than retention.ms`)
	expectWrite(t, admin+"created-too", daysOld(6), 0, `^$`)
	for i, want := range []struct {
		key, value string
		code       int
	}{
		{"cleanup.policy", "delete", 1}, {"cleanup.policy", "compact,delete", 1}, {"cleanup.policy", "delete, compact", 1},
		{"cleanup.policy", "compact", 0}, {"cleanup.policy", "", 0}, {"retention.ms", "0", 1}, {"retention.ms", "-1", 0},
	} {
		topic := fmt.Sprint("t", i)
		c.CreateTopicWith(topic, 1, map[string]string{want.key: want.value})
		expectWrite(t, admin+topic, daysOld(8), want.code, []string{`^$`, `older than retention.ms`}[want.code])
	}
	expectWrite(t, admin+"stamped", daysOld(8), 0, `^$`)
	expectWrite(t, flags+loginFile(t, "shop", "secret")+" --topic hidden", daysOld(8), 0, `^$`)
}

func TestTheToolsTakeEachSpellingOfATime(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.TopicWith("t", 1, map[string]string{"retention.ms": "-1"}))
	for i, at := range []time.Time{time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC), time.Date(2020, 1, 2, 0, 0, 0, 0, time.UTC), time.Now().Add(-time.Hour), time.Now()} {
		c.Produce("t", ottlatest.Record{Timestamp: at, Value: fmt.Append(nil, i)})
	}
	at := " -b " + c.BootstrapServers()
	const read, reset = "console-consumer --topic t ", "consumer-groups --reset-offsets --dry-run --group g --topic t "
	for line, want := range map[string]string{
		read + "--until 2020-01-02":                        `^0\nProcessed`,
		read + "--since 1577923200000 --until PT30M":       `^1\n2\nProcessed`,
		read + "--since 2020-01-01T12:00+01:00 --until 2h": `^1\nProcessed`,
		read + "--tail 1 --until 30m":                      `^2\nProcessed`,
		read + "--since 2h --until 2200-01-01":             `^2\n3\nProcessed`,
		"get-offsets --topic t --time 2020-01-02":          `^t:0:1\n$`,
		"get-offsets --topic t --time 30m":                 `^t:0:3\n$`,
		reset + "--by-duration 2h":                         `g +t +0 +2\b`,
		reset + "--to-datetime 2020-01-02":                 `g +t +0 +1\b`,
		reset + "--to-datetime 1577923200000":              `g +t +0 +1\b`,
		"get-offsets --topic t --time 1000":                `^t:0:0\n$`,
		"health --wait PT1M --timeout 1d":                  `Healthy`,
	} {
		expectResult(t, "ottla "+line+at, 0, want)
	}
	expectResult(t, "ottla "+read+"--since 1h --until 2h"+at, 1, `not after --since`)
	for _, number := range []string{"0", "20200102", "2020010212", "1577923200", "202001021255", "200102125500", "20200102125500", "1577923200000000"} {
		expectResult(t, "ottla "+read+"--exit-at-end --since "+number+at, 1, `in milliseconds`)
		expectResult(t, "ottla "+read+"--until "+number+at, 1, `in milliseconds`)
		expectResult(t, "ottla "+reset+"--to-datetime "+number+at, 1, `is invalid`)
	}
	for _, date := range []string{"20200102", "202001021255", "20200102125500"} {
		expectResult(t, "ottla get-offsets --topic t --time "+date+at, 1, `is invalid`)
	}
}
