//go:build !purego

#include "textflag.h"

// func load(spans []span)
TEXT ·load(SB), NOSPLIT, $0-24
	MOVQ spans_base+0(FP), SI
	MOVQ spans_len+8(FP), DX

nextSpan:
	DECQ DX
	JLT  done
	MOVQ (SI), AX // an address in the line
	ADDQ $8, SI
	MOVQ AX, CX
	ANDQ $63, CX  // the lines that are left, at least 1

nextLine:
	PREFETCHT1 (AX) // into the second level: the first is too small for two members
	ADDQ       $64, AX
	DECQ       CX
	JGT        nextLine
	JMP        nextSpan

done:
	RET

// func loadNear(from, bytes uintptr)
TEXT ·loadNear(SB), NOSPLIT, $0-16
	MOVQ from+0(FP), AX
	MOVQ bytes+8(FP), CX
	ADDQ AX, CX   // the end
	ANDQ $-64, AX

nextLine:
	PREFETCHT0 (AX)
	ADDQ       $64, AX
	CMPQ       AX, CX
	JCS        nextLine
	RET
