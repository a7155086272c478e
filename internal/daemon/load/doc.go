// Package load sends open-loop HTTP load to daemons and analyses the results with package
// arrivals. Latency counts from when a request was due, and unsent requests are not retried.
package load
