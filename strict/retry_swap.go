package strict

// A storedBucket is a record whose T, the time to refill one event, is not the request's. The script
// returns it with statusChanged, because only the client can rescale it exactly. Times are µs on
// Redis's clock.
type storedBucket struct {
	full       span   // when it is full again, corrected if the clock went back
	storedFull uint64 // full.micros without that correction
	interval   span   // T
	base       uint64 // the denominator of the fractions
	written    int64
	burst      span // see record.burst
}

// readStoredBucket parses what bucket.open in lua/bucket.lua returns, after the time.
func readStoredBucket(in *reader) (b storedBucket) {
	b.full.micros = in.unsigned()
	b.storedFull = in.unsigned()
	b.full.frac = in.unsigned()
	b.interval = span{in.unsigned(), in.unsigned()}
	b.base = in.unsigned()
	b.written = in.whole()
	b.burst = span{in.unsigned(), in.unsigned()}
	return b
}

// A bucketSwap is a compare-and-swap: if the record is still old, the script uses full instead.
type bucketSwap struct {
	old         storedBucket
	full        span // when the bucket is full again at the request's rate
	provisional bool // only a change of the usage may store it, not a denial or peek
}

func (w *bucketSwap) encode(b []byte) []byte {
	b = doubles(b, w.old.storedFull, w.old.full.frac, w.old.interval.micros, w.old.interval.frac, w.old.base)
	return doubles(b, w.full.micros, w.full.frac, oneIf(w.provisional))
}

// swapFor returns the swap that answers a reply with statusChanged.
func (s *Store) swapFor(req *request, r *reply) *bucketSwap {
	// If the change is known, it precedes the write, and the new rate applies from the write. Every
	// request then computes the same result, so none needs to store it.
	dated := req.change.happened()
	from := r.now
	if dated {
		from = r.bucket.written
	}
	full, capped := r.bucket.rescale(req.plan, from)
	provisional := capped || dated || s.mayBeOutdated(req, r.now-r.bucket.written)
	return &bucketSwap{old: r.bucket, full: full, provisional: provisional}
}

// rescale returns when the bucket is full again if the rate of to applies from the given time, and
// whether it had to drop usage that to cannot hold.
//
// Other clients may still use the old limit, and each cap would refill their bucket. The cap therefore
// dates from the last write: with 80 of 100 events used, a limit of 10 a minute is full again a minute
// after that write. See TestDowngradeRollout.
func (b *storedBucket) rescale(to *plan, from int64) (full span, capped bool) {
	oldRate := rate{num: b.interval.micros*b.base + b.interval.frac, base: b.base}
	old := record{kind: kindBucket, full: b.full, rate: oldRate, burst: b.burst}
	full = to.rate.scaled(old.untilFull(from), oldRate)
	full.micros += uint64(from)

	usedAtWrite := to.rate.scaled(old.untilFull(b.written), oldRate)
	most := old.maxCarried(to, b.written)
	latest := span{most.micros + uint64(b.written), most.frac}
	if usedAtWrite.after(most) && full.after(latest) {
		return latest, true
	}
	return full, false
}
