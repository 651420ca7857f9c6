//! The machine code that is injected into a process to skew its wall clock.
//!
//! Processes read the time through the vDSO, a small library that the kernel maps into each of
//! them. The C library, Go and other runtimes look up its functions by name at startup. Before the
//! first instruction runs, those symbols are redirected to the code below, which is placed in the
//! unused end of the vDSO's last page. It calls the original function and adjusts the result.
//!
//! ```text
//!  process ──"__vdso_clock_gettime"──▶ entry below ──call──▶ the kernel's function
//!                                          │ t
//!                                          ▼
//!                  t + offset + (t - base) * rate     in even periods since base, or always
//! ```
//!
//! The same page holds a counter and two copies of the skew parameters. The writer fills the
//! inactive copy, then increments the counter with one 8-byte write. A reader loads the counter
//! before and after reading a copy, and retries if it changed. Neither side blocks, and a reader
//! never uses a partial update.

use std::slice;

std::arch::global_asm!(
    r#"
    .section .rodata.ordeal_skew, "a"
    .balign 16
ordeal_skew_start:
    # ---- data written by the harness; see `SkewCode`
ordeal_skew_count:
    .quad 0                         # update counter; its lowest bit selects the active copy
ordeal_skew_copies:
    .quad 0, 0, 0, 0                # offset ns, base ns, rate as 32.32, period ns
    .quad 0, 0, 0, 0
ordeal_skew_real_clock_gettime:
    .quad 0                         # addresses of the original vDSO functions
ordeal_skew_real_gettimeofday:
    .quad 0

    # ---- applies the skew: real ns in rax, skewed ns in rax; clobbers rcx rdx rsi rdi r8-r11
ordeal_skew_move:
    mov  r8, rax                    # r8: the real time
1:  mov  r9, [rip + ordeal_skew_count]
    mov  ecx, r9d
    and  ecx, 1
    shl  ecx, 5                     # 32 bytes per copy
    lea  rdx, [rip + ordeal_skew_copies]
    add  rcx, rdx
    mov  r10, [rcx]                 # r10: offset
    mov  rsi, [rcx + 8]             # rsi: base
    mov  r11, [rcx + 16]            # r11: rate
    mov  rdi, [rcx + 24]            # rdi: period
    cmp  r9, [rip + ordeal_skew_count]
    jne  1b                         # concurrent update: retry
    mov  rax, r8
    sub  rax, rsi                   # rax: since base
    test rdi, rdi
    jz   2f                         # no period: always skewed
    mov  rcx, rax
    xor  edx, edx
    div  rdi                        # rax: index of the current period
    test al, 1
    mov  rax, rcx
    jz   2f
    mov  rax, r8                    # odd period: return the real time
    ret
2:  imul r11                        # rdx:rax = since base * rate
    shrd rax, rdx, 32               # the rate has 32 fractional bits
    add  rax, r8
    add  rax, r10
    ret

    # ---- int clock_gettime(clock: edi, struct timespec *: rsi)
ordeal_skew_clock_gettime:
    endbr64
    push rdi
    push rsi
    sub  rsp, 8                     # align rsp to 16 bytes for the call
    call [rip + ordeal_skew_real_clock_gettime]
    add  rsp, 8
    pop  rsi
    pop  rdi
    test eax, eax
    jnz  2f                         # the call failed: return its error
    test edi, edi
    jz   1f                         # CLOCK_REALTIME
    cmp  edi, 5
    je   1f                         # CLOCK_REALTIME_COARSE
    cmp  edi, 8
    je   1f                         # CLOCK_REALTIME_ALARM
    cmp  edi, 11
    jne  2f                         # not CLOCK_TAI either: leave other clocks unchanged
1:  push rsi
    mov  rax, [rsi]
    imul rax, rax, 1000000000
    add  rax, [rsi + 8]
    call ordeal_skew_move
    pop  rsi
    mov  ecx, 1000000000
    cqo
    idiv rcx
    mov  [rsi], rax
    mov  [rsi + 8], rdx
    xor  eax, eax
2:  ret

    # ---- int gettimeofday(struct timeval *: rdi, struct timezone *: rsi)
ordeal_skew_gettimeofday:
    endbr64
    push rdi
    push rsi
    sub  rsp, 8
    call [rip + ordeal_skew_real_gettimeofday]
    add  rsp, 8
    pop  rsi
    pop  rdi
    test eax, eax
    jnz  1f
    test rdi, rdi
    jz   1f                         # only the time zone was requested
    push rdi
    mov  rax, [rdi]
    imul rax, rax, 1000000000
    imul rcx, [rdi + 8], 1000
    add  rax, rcx
    call ordeal_skew_move
    pop  rdi
    mov  ecx, 1000000000
    cqo
    idiv rcx
    mov  [rdi], rax
    mov  rax, rdx
    mov  ecx, 1000
    xor  edx, edx
    div  rcx
    mov  [rdi + 8], rax
    xor  eax, eax
1:  ret

    # ---- time_t time(time_t *: rdi): the seconds of clock_gettime
ordeal_skew_time:
    endbr64
    push rdi
    sub  rsp, 16
    xor  edi, edi
    mov  rsi, rsp
    call ordeal_skew_clock_gettime
    mov  rax, [rsp]
    add  rsp, 16
    pop  rdi
    test rdi, rdi
    jz   1f
    mov  [rdi], rax
1:  ret
ordeal_skew_end:
    .text

    .globl ordeal_skew_start
    .globl ordeal_skew_copies
    .globl ordeal_skew_real_clock_gettime
    .globl ordeal_skew_real_gettimeofday
    .globl ordeal_skew_move
    .globl ordeal_skew_clock_gettime
    .globl ordeal_skew_gettimeofday
    .globl ordeal_skew_time
    .globl ordeal_skew_end
"#
);

unsafe extern "C" {
    static ordeal_skew_start: u8;
    static ordeal_skew_copies: u8;
    static ordeal_skew_real_clock_gettime: u8;
    static ordeal_skew_real_gettimeofday: u8;
    static ordeal_skew_move: u8;
    static ordeal_skew_clock_gettime: u8;
    static ordeal_skew_gettimeofday: u8;
    static ordeal_skew_time: u8;
    static ordeal_skew_end: u8;
}

/// The code to inject, and the offsets of its parts from its start.
pub(crate) struct SkewCode {
    /// The bytes to copy into the vDSO.
    pub(crate) bytes: &'static [u8],
    /// The end of the mutable data and the start of the instructions.
    pub(crate) text: usize,
    /// The two copies of the parameters, which follow the counter at offset 0.
    pub(crate) copies: usize,
    /// The 8-byte slot for the address of the original `clock_gettime`.
    pub(crate) real_clock_gettime: usize,
    /// The 8-byte slot for the address of the original `gettimeofday`.
    pub(crate) real_gettimeofday: usize,
    /// The entry point of the replacement `clock_gettime`.
    pub(crate) clock_gettime: usize,
    /// The entry point of the replacement `gettimeofday`.
    pub(crate) gettimeofday: usize,
    /// The entry point of the replacement `time`.
    pub(crate) time: usize,
}

impl SkewCode {
    pub(crate) fn new() -> Self {
        let start = &raw const ordeal_skew_start;
        let offset = |symbol: *const u8| symbol.addr() - start.addr();
        let length = offset(&raw const ordeal_skew_end);
        // SAFETY: start and end are labels around one contiguous block of this executable's
        // read-only data, which is never modified.
        let bytes = unsafe { slice::from_raw_parts(start, length) };
        Self {
            bytes,
            text: offset(&raw const ordeal_skew_move),
            copies: offset(&raw const ordeal_skew_copies),
            real_clock_gettime: offset(&raw const ordeal_skew_real_clock_gettime),
            real_gettimeofday: offset(&raw const ordeal_skew_real_gettimeofday),
            clock_gettime: offset(&raw const ordeal_skew_clock_gettime),
            gettimeofday: offset(&raw const ordeal_skew_gettimeofday),
            time: offset(&raw const ordeal_skew_time),
        }
    }
}
