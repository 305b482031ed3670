#include "textflag.h"

// R0 is the signal, and R1 points to its siginfo_t.
TEXT ·exitIfFromTerminal(SB),NOSPLIT|NOFRAME,$0
	MOVW	8(R1), R2 // si_code
	CMPW	$0x80, R2 // SI_KERNEL
	BNE	ignore
	ADDW	$128, R0
	MOVD	$94, R8 // exit_group
	SVC
ignore:
	RET

TEXT ·addressOfExitIfFromTerminal(SB),NOSPLIT,$0-8
	MOVD	$·exitIfFromTerminal(SB), R0
	MOVD	R0, ret+0(FP)
	RET
