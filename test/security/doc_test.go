// Package security_test tests how a cluster handles unauthenticated, replayed, corrupted and
// forged traffic. Set STINT_SOAK for the exhaustive versions.
package security_test
