package config

import (
	"regexp"
	"strings"
	"sync"
)

// markdownLink matches a link in a Def.Doc, and captures its text.
var markdownLink = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)

var documentation = sync.OnceValue(func() map[*Def]string {
	topicKeys := map[string]string{} // by the node setting that is their default
	for _, d := range Defs(ScopeTopic) {
		for _, s := range TopicSynonyms(d.Name) {
			topicKeys[s.NodeKey] = d.Name
		}
	}
	texts := map[*Def]string{}
	for _, defs := range loadTable().byScope {
		for _, d := range defs {
			texts[d] = d.describe(topicKeys[d.Name])
		}
	}
	return texts
})

// Documentation returns the plain text with which DescribeConfigs explains a setting. For one without a Doc, that is
// its type, its range and its status.
func (d *Def) Documentation() string { return documentation()[d] }

// describe builds the text. topicKey is the topic setting whose default d is, or "".
func (d *Def) describe(topicKey string) string {
	text := strings.ReplaceAll(markdownLink.ReplaceAllString(d.Doc, "$1"), "`", "")
	if text == "" {
		text = "Type: " + strings.ToLower(string(d.Type)) + "."
		if d.Valid != "" {
			text += " Valid: " + strings.TrimSuffix(d.Valid, ".") + "."
		}
		if topicKey != "" {
			text = "The default of the topic setting " + topicKey + ". " + text
		}
	}
	switch {
	case d.Status == NotApplicable:
		return text + " Not applicable: " + d.Reason + "."
	case d.Status != Effective:
		return text + " Unsupported: " + d.Reason + "."
	case d.Doc == "":
		return text + " Works as in Kafka."
	}
	return text
}
