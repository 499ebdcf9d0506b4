// Package topic owns the tool that creates, shows, grows and deletes topics.
//
// Called by cli through the table of tools.
//
// Never deletes a topic that --topic does not match as a whole.
package topic
