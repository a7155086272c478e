// Package autoban lets the integrations keep a denial from banning its key under a limit's ban
// option. It uses the context, so that the public operations need no further argument.
package autoban

import "context"

type exemptKey struct{}

// Exempt returns a context whose denials ban no key.
func Exempt(ctx context.Context) context.Context {
	return context.WithValue(ctx, exemptKey{}, true)
}

// ExemptsAll reports whether ctx is from [Exempt].
func ExemptsAll(ctx context.Context) bool { return ctx.Value(exemptKey{}) == true }

// ExemptIf is [Exempt] for the denials for which f reports true, given the events that remain.
func ExemptIf(ctx context.Context, f func(remaining int64) bool) context.Context {
	return context.WithValue(ctx, exemptKey{}, f)
}

// Exempted reports whether ctx exempts a denial.
func Exempted(ctx context.Context, remaining int64) bool {
	f, _ := ctx.Value(exemptKey{}).(func(int64) bool)
	return ExemptsAll(ctx) || f != nil && f(remaining)
}
