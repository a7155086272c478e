// Package envoy implements Envoy's Rate Limit Service v3 on a [stint.Node]. It reads the
// configuration of envoyproxy/ratelimit and needs no Redis.
//
// Read rules with [Load], pass them to [Service.SetConfig], and register the [Service] with a gRPC
// server. [Watch] and [WatchXDS] keep the rules current. The command "stint ratelimit" does all of
// this; see docs/reference/envoy.md.
//
// # Differences from envoyproxy/ratelimit
//
// That page lists the main differences. These matter only for unusual requests and files:
//
//   - A descriptor with a hits_addend of 0 is over its limit as soon as nothing remains. In
//     envoyproxy/ratelimit, it is over only once the limit has been exceeded.
//   - With [Options.QuotaMode], a request that has a descriptor without a rule is still denied if all
//     the limits that it matches are over. envoyproxy/ratelimit never denies such a request.
//   - A limit that is sent in a request without a unit fails with the code InvalidArgument. It crashes
//     envoyproxy/ratelimit.
//   - A request may have 1 MiB and 1,024 descriptors of 64 entries each, which is checked before it is
//     decoded. Large requests share 32 MiB, beyond which they get the code Unavailable or status 503.
//     "stint ratelimit" also requires a gRPC message to arrive within 2 s. envoyproxy/ratelimit has
//     only gRPC's default size limit.
//   - In both services, a rule without requests_per_unit denies everything. Stint also logs a warning.
//   - Both services allow a request for an unknown domain. Stint also logs one warning a minute.
//   - Both services ignore a misplaced field, a second YAML document, an empty rate_limit, a count
//     beside unlimited, and a replaces that names no rule. Stint also logs a warning.
//   - Where a metric has a descriptor's value, Stint cuts the value to 128 bytes and replaces its dots
//     with underscores.
package envoy
