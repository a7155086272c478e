// Package switching has the code that replaces other rate limiters, in one file for each library.
// Read docs/switching.md first.
//
// In every function, name is the limit's name in Stint, n is requests per minute, and clientIP is the result of
// [github.com/stint-go/stint/httplimit.Address] for your proxies. bench/switching and test/adapters run the same code
// beside the real libraries.
package switching
