//go:build chaos

#include "textflag.h"

// clockGettime replaces the vDSO's clock_gettime, and uses the C calling convention. It subtracts
// *stood from the monotonic clock. The nanoseconds may become negative, which is harmless because
// the runtime adds them to the seconds.
TEXT ·clockGettime(SB),NOSPLIT|NOFRAME,$0-0
	MOVL $228, AX // clock_gettime; the kernel keeps DI and SI
	SYSCALL
	CMPL DI, $1 // CLOCK_MONOTONIC
	JNE  done
	MOVQ ·stood(SB), CX
	MOVQ (CX), CX
	SUBQ CX, 8(SI)
done:
	XORL AX, AX
	RET

// entry returns the address of clockGettime.
TEXT ·entry(SB),NOSPLIT,$0-8
	LEAQ ·clockGettime(SB), AX
	MOVQ AX, ret+0(FP)
	RET
