package bucket

import "github.com/stint-go/stint/internal/saturate"

// ConvertCapped converts s to the limit to, with bounded debt: usage that l permitted leaves the bucket at
// most allowance events below empty. Larger existing debt grows neither in events nor in the time
// to repay it, apart from rounding up to a whole event.
func (l *Limit) ConvertCapped(s State, now int64, to *Limit, allowance int64) State {
	repaid := State{At: l.RetryAfter(s, now, 0)}
	debt := min(l.Beyond(s, now), to.Used(repaid, 0))
	most := to.span(saturate.Add(to.burst, max(debt, allowance)))
	s = l.convertTo(s, now, to)
	if to.used(s, now).after(most) {
		return State{saturate.Add(now, most.ns), most.rem}
	}
	return s
}
