// Package adapters tests that the middleware behaves alike under net/http, chi, Gin, Echo and Fiber,
// and compares each adapter's speed with that of its framework's usual limiter. It is a separate
// module so that Stint does not depend on the frameworks.
//
// It also runs real processes behind nginx. Generated requests check that Stint reads a route or a JSON field as
// the real routers and binders do.
package adapters
