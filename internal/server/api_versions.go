package server

import (
	"errors"
	"maps"
	"regexp"
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// versionsHandler serves ApiVersions on one kind of listener.
type versionsHandler struct {
	opts  *Options
	kind  Kind
	table map[int16]*api // the APIs of this kind of listener, by API key
}

// softwarePattern matches a valid name or version of client software (KIP-511).
var softwarePattern = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

func validSoftware(req *protocol.ApiVersionsRequest) bool {
	return softwarePattern.MatchString(req.ClientSoftwareName) && softwarePattern.MatchString(req.ClientSoftwareVersion)
}

// ApiVersions handles API key 18, versions 0–5. v3 adds the client's software (KIP-511) and
// features (KIP-584), v4 features whose minimum level is 0 (KIP-1022), and v5 the cluster and node
// that the client expects (KIP-1242).
//
// Errors: INVALID_REQUEST for a malformed software name or version, or if only one of cluster id
// and node id is set; REBOOTSTRAP_REQUIRED if the client expects another broker, which also closes the
// connection; and UNSUPPORTED_VERSION, in a version 0 response, for an unknown version.
func (v *versionsHandler) ApiVersions(
	ctx *rpc.Context, req *protocol.ApiVersionsRequest, respond func(*protocol.ApiVersionsResponse),
) {
	resp := protocol.NewApiVersionsResponse()
	if rejectDuringExchange(ctx, func() { resp.ErrorCode = kerr.IllegalSaslState.Code; respond(resp) }) {
		return
	}
	if err := v.validate(ctx.APIVersion, req); err != nil {
		resp.ErrorCode = err.Code
		if conn, ok := ctx.Conn.(*connection); ok && errors.Is(err, kerr.RebootstrapRequired) {
			// A Java consumer would keep its coordinator's connection after this error, and stall on it.
			conn.closeAfterResponses()
		}
		respond(resp)
		return
	}
	lineage, fromOttla := req.Lineage()
	for _, key := range slices.Sorted(maps.Keys(v.table)) {
		if fromOttla || !protocol.IsPrivate(key) { // Ottla's own APIs are advertised only to its nodes
			resp.ApiKeys = append(resp.ApiKeys, advertised(v.table[key]))
		}
	}
	v.addFeatures(resp, ctx.APIVersion)
	if conn, ok := ctx.Conn.(*connection); ok && fromOttla {
		conn.login.lineage = &lineage
		conn.supersedeIfLoggedIn(func() { respond(resp) })
		return
	}
	respond(resp)
}

// validate checks the fields that v3 and v5 added to the request. An empty case means that the
// request is valid.
func (v *versionsHandler) validate(version int16, req *protocol.ApiVersionsRequest) *kerr.Error {
	switch {
	case version < 3:
	case !validSoftware(req):
		return kerr.InvalidRequest
	case version < 5 || req.ClusterId == nil && req.NodeId == -1:
	case req.ClusterId == nil || req.NodeId == -1:
		return kerr.InvalidRequest
	case v.kind == OnBroker && (*req.ClusterId != v.opts.ClusterID || req.NodeId != v.opts.NodeID):
		// The client expects another cluster or node. Controllers do not check this.
		return kerr.RebootstrapRequired
	}
	return nil
}

// advertised returns the versions that clients are told. Produce is advertised from version 0,
// although versions 0 to 2 close the connection: older librdkafka releases otherwise conclude that
// the broker does not support compression (KAFKA-18659).
func advertised(a *api) protocol.ApiVersionsResponseApiVersion {
	out := protocol.ApiVersionsResponseApiVersion{ApiKey: a.key, MinVersion: a.min, MaxVersion: a.max}
	if a.key == protocol.KeyProduce {
		out.MinVersion = 0
	}
	return out
}

func (v *versionsHandler) addFeatures(resp *protocol.ApiVersionsResponse, version int16) {
	for _, f := range metadata.Supported(v.opts.Settings != nil && v.opts.Settings.Bool("unstable.feature.versions.enable")) {
		if f.Min == 0 && version < 4 { // clients before v4 reject a minimum level of 0
			continue
		}
		resp.SupportedFeatures = append(resp.SupportedFeatures,
			protocol.ApiVersionsResponseSupportedFeatureKey{Name: f.Name, MinVersion: f.Min, MaxVersion: f.Max})
	}
	img := v.opts.Image()
	resp.FinalizedFeaturesEpoch = img.Provenance.Offset
	addFinalized := func(name string, level int16) {
		resp.FinalizedFeatures = append(resp.FinalizedFeatures,
			protocol.ApiVersionsResponseFinalizedFeatureKey{Name: name, MinVersionLevel: level, MaxVersionLevel: level})
	}
	for name, level := range img.Features.All() {
		addFinalized(name, level)
	}
	if level := v.opts.KRaftVersion(); level > 0 {
		addFinalized(metadata.FeatureKRaft, level)
	}
}

// unsupportedVersion returns the response to an unknown version of ApiVersions. It lists only the
// versions of ApiVersions itself.
func unsupportedVersion(a *api) *protocol.ApiVersionsResponse {
	resp := protocol.NewApiVersionsResponse()
	resp.ErrorCode = kerr.UnsupportedVersion.Code
	resp.ApiKeys = []protocol.ApiVersionsResponseApiVersion{advertised(a)}
	return resp
}
