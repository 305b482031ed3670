#include "textflag.h"

// DI is the signal, and SI points to its siginfo_t.
TEXT ·exitIfFromTerminal(SB),NOSPLIT|NOFRAME,$0
	CMPL	8(SI), $0x80 // si_code, SI_KERNEL
	JNE	ignore
	ADDL	$128, DI
	MOVL	$231, AX // exit_group
	SYSCALL
ignore:
	RET

TEXT ·addressOfExitIfFromTerminal(SB),NOSPLIT,$0-8
	LEAQ	·exitIfFromTerminal(SB), AX
	MOVQ	AX, ret+0(FP)
	RET
