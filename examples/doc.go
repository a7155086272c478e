// Package examples holds tested example programs, one per directory. It is a separate module so
// that Stint does not depend on web frameworks. Run the examples from this directory.
package examples
