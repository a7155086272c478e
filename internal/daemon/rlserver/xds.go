package rlserver

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"net"
	"strings"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/stint-go/stint/envoy"
	"github.com/stint-go/stint/internal/security"
)

// xdsSettings describes the connection to the management server.
type xdsSettings struct {
	target  string
	tls     *security.TLSFiles // nil for plaintext
	headers metadata.MD
	options envoy.XDSOptions
}

func parseXDS(e *environment) *xdsSettings {
	const prefix = "CONFIG_GRPC_XDS_"
	fields := map[string]*structpb.Value{}
	for pair := range strings.SplitSeq(e.text(prefix+"NODE_METADATA", ""), ",") {
		if name, value, ok := strings.Cut(pair, "="); ok {
			fields[name] = structpb.NewStringValue(value)
		}
	}
	node := &corev3.Node{Id: e.text(prefix+"NODE_ID", "default"), Metadata: &structpb.Struct{Fields: fields}}
	retry := e.duration(prefix+"SERVER_CONNECT_RETRY_INTERVAL", 0)
	retry = cmp.Or(e.duration("XDS_CLIENT_BACKOFF_INITIAL_INTERVAL", retry), time.Second)
	x := &xdsSettings{
		target:  e.text(prefix+"SERVER_URL", "localhost:18000"),
		headers: metadata.MD{},
		options: envoy.XDSOptions{
			Node: node, MinBackoff: retry, MaxBackoff: max(retry, e.duration("XDS_CLIENT_BACKOFF_MAX_INTERVAL", time.Minute)),
			MaxMessageBytes: e.number("XDS_CLIENT_MAX_MSG_SIZE_IN_BYTES", 0, math.MaxInt32),
		},
	}
	if text := e.text(prefix+"CLIENT_ADDITIONAL_HEADERS", ""); text != "" {
		for pair := range strings.SplitSeq(text, ",") {
			name, value, ok := strings.Cut(strings.TrimSpace(pair), ":")
			e.check(ok && name != "", prefix+"CLIENT_ADDITIONAL_HEADERS", "NAME:VALUE,NAME:VALUE")
			x.headers.Append(name, strings.TrimSpace(value))
		}
	}
	if e.enabled(prefix + "SERVER_USE_TLS") {
		x.tls = &security.TLSFiles{
			Cert: e.text(prefix+"CLIENT_TLS_CERT", ""), Key: e.text(prefix+"CLIENT_TLS_KEY", ""),
			CA: e.text(prefix+"SERVER_TLS_CACERT", ""), PeerName: e.text(prefix+"SERVER_TLS_SAN", targetHost(x.target)),
		}
	}
	return x
}

// targetHost returns the host of a gRPC target such as host:port or dns:///host:port.
func targetHost(target string) string {
	endpoint := target[strings.LastIndex(target, "/")+1:]
	if host, _, err := net.SplitHostPort(endpoint); err == nil {
		return host
	}
	return endpoint
}

// client returns a connection that dials on first use.
func (x *xdsSettings) client(log *slog.Logger) (*grpc.ClientConn, error) {
	creds := insecure.NewCredentials()
	if x.tls != nil {
		config, err := x.tls.Client(log)
		if err != nil {
			return nil, fmt.Errorf("CONFIG_GRPC_XDS_SERVER_USE_TLS: %w", err)
		}
		creds = credentials.NewTLS(config)
	}
	params := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: ioTimeout}
	params.Backoff.BaseDelay, params.Backoff.MaxDelay = x.options.MinBackoff, x.options.MaxBackoff
	conn, err := grpc.NewClient(x.target, grpc.WithTransportCredentials(creds), grpc.WithConnectParams(params))
	if err != nil {
		return nil, fmt.Errorf("CONFIG_GRPC_XDS_SERVER_URL: %w", err)
	}
	return conn, nil
}

func (x *xdsSettings) watch(ctx context.Context, conn *grpc.ClientConn, watch envoy.WatchOptions) {
	options := x.options
	options.WatchOptions = watch
	envoy.WatchXDS(metadata.NewOutgoingContext(ctx, x.headers), conn, options)
}
