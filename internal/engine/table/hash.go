package table

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"math/bits"
	"unsafe"
)

// shortKey is the longest key, in bytes, that is hashed with multiply-shift: eight words,
// less one byte for the length.
const shortKey = 63

// goldenRatio is 2^64 divided by the golden ratio. Multiplying by it mixes all bits into the high ones.
const goldenRatio = 0x9e3779b97f4a7c15

// hashKey is a limit's secret hash key: multipliers for short keys and a SipHash key for
// long ones. "Hashing" in README.md explains the choice of functions.
type hashKey struct {
	add  uint128
	mul  [(shortKey + 1) / 8]uint128
	long sipKey
}

// uint128 is an unsigned 128-bit integer.
type uint128 struct{ hi, lo uint64 }

// derive returns a limit's hash key and the hash of its overflow entry. With a hash key
// per limit, a take does not need to hash the limit's name.
func derive(seed [16]byte, id uint64) (key hashKey, overflow uint64) {
	var block [32]byte
	var words uint64
	// next returns the next word of a stream of HMACs, each of which supplies four.
	next := func() uint64 {
		if words%4 == 0 {
			mac := hmac.New(sha256.New, seed[:])
			mac.Write([]byte("stint: keys of a limit"))
			mac.Write(binary.LittleEndian.AppendUint64(nil, id))
			mac.Write(binary.LittleEndian.AppendUint64(nil, words/4))
			mac.Sum(block[:0])
		}
		word := binary.LittleEndian.Uint64(block[words%4*8:])
		words++
		return word
	}
	key.add = uint128{next(), next()}
	for i := range key.mul {
		key.mul[i] = uint128{next(), next()}
	}
	key.long = newSIPKey(next(), next())
	return key, next()
}

// sum hashes a string of any length. Short strings use vector multiply-shift, which is
// strongly universal (Dietzfelbinger 1996; Thorup, "High speed hashing for integers and
// strings", 2015): the high half of add + Σ mul·word, modulo 2^128. The last word holds
// the trailing bytes, with the length in its top byte.
func (k *hashKey) sum(s string) uint64 {
	b := unsafe.Slice(unsafe.StringData(s), len(s)) // read only
	n := len(b)
	if n >= 8 && n < 16 { // the common case, unrolled
		hi, lo := k.mul[0].mulAdd(k.add.hi, k.add.lo, binary.LittleEndian.Uint64(b))
		rest := binary.LittleEndian.Uint64(b[n-8:]) >> 8 >> (56 - 8*uint(n&7)) // the bytes after the first eight
		hi, _ = k.mul[1].mulAdd(hi, lo, uint64(n)<<56|rest)
		return finalize(hi)
	}
	if n > shortKey {
		return k.long.sum(s)
	}
	last := uint64(n)<<56 | tail(b)
	hi := k.add.hi
	lo := k.add.lo
	i := 0
	for ; len(b) >= 8; b = b[8:] {
		hi, lo = k.mul[i&7].mulAdd(hi, lo, binary.LittleEndian.Uint64(b))
		i++
	}
	hi, _ = k.mul[i&7].mulAdd(hi, lo, last)
	return finalize(hi)
}

// mulAdd returns (hi, lo) + m·word, modulo 2^128.
func (m *uint128) mulAdd(hi, lo, word uint64) (uint64, uint64) {
	h, l := bits.Mul64(m.lo, word)
	lo, carry := bits.Add64(lo, l, 0)
	return hi + h + m.hi*word + carry, lo
}

// finalize spreads out the hashes of sequential keys. It is a bijection, so it adds no
// collisions.
func finalize(h uint64) uint64 {
	h ^= h >> 32
	h *= goldenRatio
	return h ^ h>>32
}

// tail returns the bytes after the last whole 8-byte word as a little-endian integer. It
// uses overlapping loads instead of a loop.
func tail(b []byte) uint64 {
	n := len(b)
	switch {
	case n >= 8:
		return binary.LittleEndian.Uint64(b[n-8:]) >> (64 - 8*uint(n%8))
	case n >= 4:
		lo, hi := binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[n-4:])
		return uint64(lo) | uint64(hi)<<(8*uint(n-4))
	case n > 0:
		return uint64(b[0]) | uint64(b[n/2])<<(8*uint(n/2)) | uint64(b[n-1])<<(8*uint(n-1))
	}
	return 0
}

// sipKey is a SipHash-1-3 key, stored as the initial state (Aumasson and Bernstein,
// "SipHash: a fast short-input PRF", 2012, with the reduced rounds that Rust and Python
// use).
type sipKey struct{ v0, v1, v2, v3 uint64 }

// newSIPKey returns the initial state for a 128-bit key. The constants are those of the specification.
func newSIPKey(k0, k1 uint64) sipKey {
	return sipKey{
		k0 ^ 0x736f6d6570736575, k1 ^ 0x646f72616e646f6d,
		k0 ^ 0x6c7967656e657261, k1 ^ 0x7465646279746573,
	}
}

// sum hashes a string of any length.
func (k *sipKey) sum(s string) uint64 {
	v0, v1, v2, v3 := k.v0, k.v1, k.v2, k.v3
	b := unsafe.Slice(unsafe.StringData(s), len(s)) // read only
	last := uint64(len(b))<<56 | tail(b)
	for ; len(b) >= 8; b = b[8:] {
		m := binary.LittleEndian.Uint64(b)
		v0, v1, v2, v3 = round(v0, v1, v2, v3^m)
		v0 ^= m
	}
	v0, v1, v2, v3 = round(v0, v1, v2, v3^last)
	v0, v1, v2, v3 = round(v0^last, v1, v2^0xff, v3)
	v0, v1, v2, v3 = round(v0, v1, v2, v3)
	v0, v1, v2, v3 = round(v0, v1, v2, v3)
	return v0 ^ v1 ^ v2 ^ v3
}

// round is the SipRound of the specification.
func round(v0, v1, v2, v3 uint64) (uint64, uint64, uint64, uint64) {
	v0 += v1
	v1 = bits.RotateLeft64(v1, 13) ^ v0
	v0 = bits.RotateLeft64(v0, 32)
	v2 += v3
	v3 = bits.RotateLeft64(v3, 16) ^ v2
	v0 += v3
	v3 = bits.RotateLeft64(v3, 21) ^ v0
	v2 += v1
	v1 = bits.RotateLeft64(v1, 17) ^ v2
	v2 = bits.RotateLeft64(v2, 32)
	return v0, v1, v2, v3
}
