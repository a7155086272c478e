// Package httplimit provides rate limiting middleware for net/http, and a client transport that
// respects servers' rate limits.
//
//	limit, err := httplimit.New(node, httplimit.Options{Rules: []httplimit.Rule{
//		{Limit: stint.PerMinute(100).WithName("api")},
//	}})
//	if err != nil {
//		return err
//	}
//	http.ListenAndServe(addr, limit(mux))
//
// This allows 100 requests per minute for each IPv4 address or IPv6 /64. A denied request gets a
// 429 response with Retry-After and a JSON body. Allowed and denied responses both carry
// RateLimit and RateLimit-Policy headers. [Options] changes these defaults.
//
// # Identifying the client
//
// A [Key] selects what a rule counts by. [Address] reads forwarding headers only from proxies
// that you configure as trusted. The middleware does not verify credentials, so authenticate
// requests before they reach a rule keyed by [Header] or [BasicUser].
//
// # Mistakes
//
// The middleware reports a proxy that it counts as the client, a key that is always empty or
// contains a pointer's address, and a ban that another rule keeps from firing. Each is logged once,
// and listed by [stint.Node.Problems] while it recurs.
//
// # Several limits
//
// A request passes only if every rule allows it. If one rule denies it, nothing is consumed from
// the others. This requires a [stint.Taker] with a TakeAll method, such as [stint.Node] or
// client.Client. With any other Taker the rules are checked in order until one denies, and
// earlier rules are not refunded, so put the most restrictive rule first.
//
// # Reading the decision
//
// [From] returns a request's [Verdict], which names the limit that denied it or would have
// denied it in a dry run. Set [Options.Verdicts] to get one for allowed requests too. A Verdict
// can be logged with log/slog; secret keys appear as hashes.
//
// # Clients
//
// [Transport] is an [http.RoundTripper] that honors Retry-After and can limit outgoing requests.
package httplimit
