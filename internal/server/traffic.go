package server

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/traffic"
	"github.com/ottla-io/ottla/internal/uuid"
)

// This file feeds the table of who uses each topic, and reports it.

// Count implements rpc.Flow.
func (x *call) Count(e traffic.Event) {
	x.conn.meter.Count(traffic.Request{User: x.ctx.Principal, ClientID: x.ctx.ClientID, At: x.began}, e)
}

// existingTopic returns the name of a topic, or "" if it has been deleted.
func (s *Server) existingTopic(id uuid.UUID) string {
	if topic := s.opts.Image().Topics.ByID(id); topic != nil {
		return topic.Name
	}
	return ""
}

// Traffic answers a query with what the request's principal may see. As for the refusals, that is nothing without
// Describe on the cluster, and everything with Alter on it.
func (s *Server) Traffic(ctx *rpc.Context, q traffic.Query) *traffic.Report {
	if !ctx.MayCluster(acl.Describe) {
		return &traffic.Report{Denied: true}
	}
	var topicID uuid.UUID
	if topic := s.opts.Image().Topics.ByName(q.Topic); topic != nil {
		topicID = topic.ID
	}
	seesAll := ctx.MayCluster(acl.Alter)
	maySee := func(topic string) bool { return seesAll || ctx.May(acl.Describe, acl.ResourceTopic, topic) }
	now := traffic.Moment{Wall: s.env.Now(), Monotonic: s.env.Monotonic()}
	r := s.traffic.Report(q, topicID, now, maySee)
	r.IsPartial = !seesAll
	if seesAll && q.User != "" {
		r.SetLogins(s.loginsOf(q.User, now))
	}
	return r
}

// loginsOf returns the open connections of a principal.
func (s *Server) loginsOf(principal string, now traffic.Moment) (all []traffic.Login) {
	for _, conn := range s.connectionsOf(func(l *listener) bool { return l.kind == OnBroker }) {
		if login, user := conn.describeLogin(now); user == principal {
			all = append(all, login)
		}
	}
	return all
}

// describeLogin returns a connection's login and its principal, which is empty until the client has logged in.
func (conn *connection) describeLogin(now traffic.Moment) (_ traffic.Login, principal string) {
	conn.mu.Lock()
	peer := conn.peer
	software := strings.TrimSpace(conn.softwareName + " " + conn.softwareVersion)
	conn.mu.Unlock()
	login := traffic.Login{
		Broker: conn.server.opts.NodeID, Listener: conn.listener.name, Software: software[:min(len(software), maxSoftwareBytes)],
		Time: now.TimeOf(time.Duration(conn.loginTime.Load())),
	}
	principal = peer.user
	switch g := conn.grant.Load(); {
	case g == nil && conn.listener.security != nil:
		principal = ""
	case g == nil:
	case g.Mechanism != "":
		principal = userPrefix + g.Identity.User // peer has it only after a further request
		login.Mechanism = g.Mechanism
		if isReplaced := g.Identity.IsReplaced; isReplaced != nil {
			login.HasOldPassword = new(isReplaced())
		}
	case len(g.Chain) > 0:
		login.Mechanism = "certificate"
	}
	login.Client = traffic.NewClient(principal, peer.client, hostOf(conn.remote))
	return login, principal
}

// maxSoftwareBytes bounds the name and version of a client library in a report. They are ASCII.
const maxSoftwareBytes = 64

// addTraffic adds the report for a query that a DescribeCluster request has under traffic.Tag.
func (s *Server) addTraffic(ctx *rpc.Context, req *protocol.DescribeClusterRequest, resp *describeClusterResponse) {
	var query traffic.Query
	if !wire.HasTag(req.UnknownTags, traffic.Tag) || json.Unmarshal(wire.TagValue(req.UnknownTags, traffic.Tag), &query) != nil {
		return
	}
	s.reportingTraffic.Lock() // a report can take as much memory as the table
	defer s.reportingTraffic.Unlock()
	encoded, _ := json.Marshal(s.Traffic(ctx, query))                                          // every field has an encoding
	resp.UnknownTags = append(resp.UnknownTags, wire.Tag{Number: traffic.Tag, Value: encoded}) // it has the highest number
}
