// Package authlimit limits guesses at passwords, API keys and one-time codes, across all replicas and under
// any protocol. Create a [Guard] with [NewPasswords], [NewKeys] or [NewCodes], and verify every secret
// inside [Guard.Check]:
//
//	attempt := authlimit.Attempt{Address: address, Name: email, Secret: password}
//	err := logins.Check(ctx, attempt, func(ctx context.Context) (bool, error) {
//		var hash []byte
//		err := db.QueryRowContext(ctx, "SELECT hash FROM users WHERE email = $1", email).Scan(&hash)
//		if errors.Is(err, sql.ErrNoRows) {
//			return false, nil // an unknown name is a guess, not an error
//		}
//		if err != nil {
//			return false, err
//		}
//		return bcrypt.CompareHashAndPassword(hash, []byte(password)) == nil, nil // and so is a mismatch
//	})
//
// Log the caller in only if err is nil. docs/logins.md has complete handlers.
//
// # Safety rules
//
// A guard spares valid callers a lockout in two cases: when a device repeats an old secret, and when an
// account's owner returns during an attack. Four rules keep those exemptions from helping a guesser:
//
//  1. A lockout denies every secret alike. Any difference would let a guesser test secrets without limit.
//  2. Every exemption for a password has a budget. A repeated API key is free, because it is no new guess
//     and needs no slow hash.
//  3. Lost state grants no exemption. A forgotten secret is a new guess, and a forgotten address is unknown.
//  4. Nothing that depends on a password is stored unless it was reported wrong, and then only 16 bits of a
//     keyed digest, for at most an hour after that report.
package authlimit

// Files:
//
//	guard, denied            the API
//	options                  validation, and the definition of limits
//	decide                   the decision and its exemptions, as pure functions; start here
//	passwords, keys, codes   what each kind of guard reads, holds and counts
//	limit, memory            a limit of failures, and a set of digests
//	wait                     waiting for attempts in progress
//	misuse                   warnings
