package stint

import (
	"context"
	"errors"
	"slices"

	"github.com/stint-go/stint/internal/config/keyfile"
)

// This file reads the key file, and keeps a running node's cluster keys up to date with it.

// ReadKeyFile sets ClusterKeys and HashSeed from a file written by stint keygen. [ConfigFromEnv]
// calls it for STINT_KEY_FILE. Its error never contains a key or seed.
//
// A node that is opened with c and has a Bind address reloads the keys within a second of a change
// to the file, unless that is a pipe. If the file is missing or invalid, has another seed, or would
// turn encryption on or off, the node keeps its keys and lists a [ProblemReload].
//
// If the program sets other keys than the file's, in ClusterKeys or with [Node.SetClusterKeys], they
// take precedence: new keys in the file are a failed reload until the two agree again.
func (c *Config) ReadKeyFile(name string) error {
	f, err := keyfile.Read(name)
	if err != nil {
		return err
	}
	c.ClusterKeys = keyfile.Clone(f.Keys)
	c.HashSeed = slices.Clone(f.Seed)
	c.keyFile = &f
	return nil
}

// ReloadKeyFile reloads the file of [Config.ReadKeyFile] now, as for SIGHUP, and logs the result.
// It returns an error if the reload fails or the node has no key file.
func (n *Node) ReloadKeyFile() error {
	if n.keys == nil {
		return errors.New("the node has no key file: call Config.ReadKeyFile before Open")
	}
	return n.keys.Reload()
}

// SetClusterKeys replaces [Config.ClusterKeys]. Links to peers reconnect, but no member is
// reported down and no usage is lost.
//
// To rotate a key, complete each step on every node before starting the next: append the
// new key, move it to the front, remove the old key.
//
// It returns an error if a key is invalid, if the node is standalone, or if the call would
// turn encryption on or off.
func (n *Node) SetClusterKeys(keys [][]byte) error {
	switch {
	case n.cluster == nil:
		return errors.New("cannot set cluster keys on a standalone node: set Config.Bind")
	case n.keys != nil:
		return n.keys.Set(keys)
	}
	return n.cluster.SetKeys(keys)
}

// watchKeyFile reloads the key file, if there is one, until n.stop is closed.
func (n *Node) watchKeyFile() {
	if n.cfg.keyFile == nil {
		return
	}
	if n.cluster == nil { // it uses no keys, and must be able to idle
		n.keys = keyfile.NewReloader(*n.cfg.keyFile, n.cfg.ClusterKeys, func([][]byte) error { return nil }, n.cfg.Logger)
		return
	}
	n.keys = keyfile.NewReloader(*n.cfg.keyFile, n.cfg.ClusterKeys, n.cluster.SetKeys, n.cfg.Logger)
	n.SetCheck("stint key file", n.keyFileProblems)
	n.keysStopped = make(chan struct{})
	go func() {
		defer close(n.keysStopped)
		n.keys.Run(n.stop)
	}()
}

// awaitKeyWatcher waits for the goroutine of watchKeyFile, which a hung volume can block.
func (n *Node) awaitKeyWatcher(ctx context.Context) {
	if n.keysStopped == nil {
		return
	}
	select {
	case <-n.keysStopped:
	case <-ctx.Done():
	}
}

func (n *Node) keyFileProblems() []Problem {
	err := n.keys.Err()
	if err == nil {
		return nil
	}
	return []Problem{{
		Kind: ProblemReload, Cause: "the key file reload failed, so the previous keys remain active: " + err.Error(),
		Remedy: "Fix or restore the key file before the next deploy: a node with other keys or another seed cannot copy the counts.",
	}}
}
