package envoy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	confv3 "github.com/envoyproxy/go-control-plane/ratelimit/config/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"
)

const xdsTypeURL = "type.googleapis.com/ratelimit.config.ratelimit.v3.RateLimitConfig"

// XDSOptions configures [WatchXDS].
type XDSOptions struct {
	WatchOptions
	// Node identifies this client to the management server.
	Node *corev3.Node
	// The delay before reopening a stream doubles from MinBackoff to MaxBackoff, less up to
	// half as jitter. The defaults are one second and 30 seconds.
	MinBackoff, MaxBackoff time.Duration
	// MaxMessageBytes is the size of the largest update. A larger one fails the stream. Default: 16 MiB.
	MaxMessageBytes int
}

// WatchXDS subscribes to RateLimitConfig resources on the Aggregated Discovery Service (state of
// the world) until ctx ends. It acknowledges each update that it applied and rejects the others
// with the reason. A failed stream is reopened; the active rules stay meanwhile.
//
// In errors, the file is the resource's name and the line is the ordinal of the descriptor,
// counted depth first.
func WatchXDS(ctx context.Context, conn grpc.ClientConnInterface, opts XDSOptions) {
	opts.MinBackoff = cmp.Or(max(opts.MinBackoff, 0), time.Second)
	opts.MaxBackoff = max(cmp.Or(opts.MaxBackoff, 30*time.Second), opts.MinBackoff)
	for delay := opts.MinBackoff; ; delay += min(delay, opts.MaxBackoff-delay) {
		received, err := streamXDS(ctx, conn, opts)
		if ctx.Err() != nil {
			return
		}
		if received {
			delay = opts.MinBackoff
		}
		opts.logger().Warn("xDS stream failed: keeping previous rules and reconnecting", "err", err)
		backOff(ctx, delay)
	}
}

func backOff(ctx context.Context, delay time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(delay - rand.N(delay)/2):
	}
}

// streamXDS runs one stream until it fails, and reports whether the server sent anything.
func streamXDS(ctx context.Context, conn grpc.ClientConnInterface, opts XDSOptions) (received bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := discoveryv3.NewAggregatedDiscoveryServiceClient(conn).
		StreamAggregatedResources(ctx, grpc.MaxCallRecvMsgSize(cmp.Or(max(opts.MaxMessageBytes, 0), maxConfigBytes)))
	if err != nil {
		return false, err
	}

	// Each stream starts without a version: a restarted server may reuse one for other rules.
	var version, nonce, rejected string
	var reason *status.Status
	for {
		err := stream.Send(&discoveryv3.DiscoveryRequest{
			Node: opts.Node, TypeUrl: xdsTypeURL, VersionInfo: version, ResponseNonce: nonce, ErrorDetail: reason.Proto(),
		})
		if err != nil && !errors.Is(err, io.EOF) { // after EOF, Recv has the cause
			return received, err
		}

		resp, err := stream.Recv()
		if err != nil {
			return received, err
		}
		if resp.TypeUrl != xdsTypeURL {
			return received, fmt.Errorf("received resources of type %q, expected %s", resp.TypeUrl, xdsTypeURL)
		}

		received, nonce = true, resp.Nonce
		switch err := opts.apply(parseResources(resp.Resources, opts.LoadOptions)); {
		case err == nil:
			version, reason = resp.VersionInfo, nil
		case reason != nil && rejected == resp.VersionInfo && reason.Message() == err.Error():
			backOff(ctx, opts.MinBackoff) // go-control-plane answers every NACK with the same update
		default:
			rejected, reason = resp.VersionInfo, status.New(codes.InvalidArgument, err.Error())
			opts.report(err)
		}
	}
}

func parseResources(resources []*anypb.Any, opts LoadOptions) (*Config, error) {
	configs := make([]*confv3.RateLimitConfig, len(resources))
	for i, resource := range resources {
		configs[i] = new(confv3.RateLimitConfig)
		if err := resource.UnmarshalTo(configs[i]); err != nil {
			return nil, fmt.Errorf("decoding xDS resource: %w", err)
		}
	}
	// Servers send resources in any order, but all nodes must try merged wildcards in the same one.
	slices.SortStableFunc(configs, func(a, b *confv3.RateLimitConfig) int { return cmp.Compare(a.Name, b.Name) })
	p := xdsParser{configBuilder: configBuilder{LoadOptions: opts}}
	for _, c := range configs {
		p.at = position{file: fmt.Sprintf("%.256s", cmp.Or(c.Name, c.Domain, "unnamed resource"))}
		p.parseRules(p.addDomain(position{file: p.at.file, line: 1}, c.Domain), c.Descriptors)
	}
	return p.finish()
}

type xdsParser struct {
	configBuilder
	at position // of the current descriptor
}

func (p *xdsParser) parseRules(parent *rule, descriptors []*confv3.RateLimitDescriptor) {
	for _, d := range descriptors {
		p.at.line++
		r := &rule{at: p.at, key: d.Key, value: d.Value, shadowMode: d.ShadowMode, detailedMetric: d.DetailedMetric}
		p.parseNewerFields(r, d)
		if l := d.RateLimit; l != nil {
			r.policy = &policy{name: l.Name, unlimited: l.Unlimited, requests: l.RequestsPerUnit}
			for _, other := range l.Replaces {
				r.policy.replaces = append(r.policy.replaces, other.Name)
			}
			p.checkReplaces(p.at, r.policy)
			// The two enums have the same numbers, and only the response's names those above a day.
			p.setUnit(p.at, r.policy, rlsv3.RateLimitResponse_RateLimit_Unit(l.Unit).String())
			if len(l.ProtoReflect().GetUnknown()) > 0 {
				p.warn(p.at, "rate_limit", "unknown fields are ignored")
			}
		}
		if p.addRule(parent, r) {
			p.parseRules(r, d.Descriptors)
		}
	}
}

// parseNewerFields reads the descriptor fields that the released generated types lack.
func (p *xdsParser) parseNewerFields(r *rule, d proto.Message) {
	// A program that imports this package may be built with types that have them.
	if d, ok := d.(interface{ GetQuotaMode() bool }); ok {
		r.quotaMode = d.GetQuotaMode()
	}
	if d, ok := d.(interface{ GetMetadata() *structpb.Struct }); ok {
		r.metadata = d.GetMetadata()
	}
	const quotaModeField, metadataField = 7, 8
	raw := d.ProtoReflect().GetUnknown() // unmarshaling has checked the framing
	for len(raw) > 0 {
		number, kind, n := protowire.ConsumeTag(raw)
		raw = raw[n:]
		switch {
		case number == quotaModeField && kind == protowire.VarintType:
			v, _ := protowire.ConsumeVarint(raw)
			r.quotaMode = v != 0
		case number == metadataField && kind == protowire.BytesType:
			v, _ := protowire.ConsumeBytes(raw)
			r.metadata = new(structpb.Struct)
			if err := proto.Unmarshal(v, r.metadata); err != nil {
				p.fail(p.at, "metadata", "%v", err)
			}
		default:
			p.warn(p.at, "descriptors", "unknown field number %d is ignored", number)
		}
		raw = raw[protowire.ConsumeFieldValue(number, kind, raw):]
	}
}
