// Package envoy implements Envoy's Rate Limit Service v3 on a [stint.Node]. It reads the
// configuration of envoyproxy/ratelimit and needs no Redis.
//
// Read rules with [Load], pass them to [Service.SetConfig], and register the [Service] with a gRPC
// server. [Watch] and [WatchXDS] keep the rules current. The command "stint ratelimit" does all of
// this; see docs/reference/envoy.md.
package envoy
