// Package security protects the HTTP API and its clients. It reads token files, builds TLS
// configurations from files that may be replaced, and checks host names against DNS rebinding.
// Its errors never quote a secret.
//
// The client library imports it, so it must depend only on the standard library.
package security
