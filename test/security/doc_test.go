// Package security_test tests how a cluster handles unauthenticated, replayed, corrupted and
// forged traffic. Set STINT_SOAK for the exhaustive versions.
//
// # Limits on input from peers
//
// A node bounds what the gossip port accepts. The constants are in packages cluster and gossip, and in
// internal/engine/mode/owner/forward.
//
//   - At most 256 handshakes run at once, and 64 from one address. Each may take 5 s and 16 KiB, or
//     64 KiB with Config.TLS.
//   - A membership packet may have 64 KiB, and must be uncompressed. A label may have 255 bytes, a
//     member's metadata 512 and its name 128. A node keeps at most 4,096 members.
//   - The preamble of a link may have 1 KiB, and must arrive within 5 s.
//   - A frame may have 1 MiB and 8 levels of nesting, and must arrive within 30 s.
//   - A request that is forwarded to an owner may have 1 MiB. The requests of one stream are executed
//     one at a time.
//   - Decoding may allocate 16 times the size of its input, or 20 times for the rows of a state transfer.
//   - The incomplete messages of one peer may take 64 MiB, or MaxLogBytes if that is more. If those of
//     all peers take more than 256 MiB, only the largest message continues.
//   - A node tracks the updates of at most 16,384 origins.
//   - An ownership notice may have 64 KiB, and each member may have one pending.
//   - A limit's definition may have 1 KiB, and a node accepts at most MaxLimits of them.
//
// A node logs each kind of error from a peer once per address, up to 1,024 times in ten minutes. It logs
// further ones at debug level.
package security_test
