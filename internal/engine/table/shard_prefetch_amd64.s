//go:build gc && !purego

#include "textflag.h"

// func prefetch(home, pair uintptr)
TEXT ·prefetch(SB), NOSPLIT, $0-16
	MOVQ       home+0(FP), AX
	MOVQ       pair+8(FP), BX
	PREFETCHT0 (AX)
	PREFETCHT0 (BX)
	PREFETCHT0 64(BX)
	RET
