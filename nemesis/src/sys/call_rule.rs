//! The rules that select system calls, and their translation into a seccomp filter.

/// The audit architecture (`linux/audit.h`) for which the `libc::SYS_…` numbers are valid.
#[cfg(target_arch = "x86_64")]
pub(super) const AUDIT_ARCH: Option<u32> = Some(0xc000_003e);
#[cfg(target_arch = "aarch64")]
pub(super) const AUDIT_ARCH: Option<u32> = Some(0xc000_00b7);
#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
pub(super) const AUDIT_ARCH: Option<u32> = None;

// Offsets in `struct seccomp_data`.
const NUMBER: u32 = 0;
const ARCH: u32 = 4;
const ARGUMENTS: u32 = 16;

/// A system call, and the conditions on its arguments under which a filter suspends it.
#[derive(Debug, Clone)]
pub(crate) struct CallRule {
    /// The system call number, one of `libc::SYS_…`.
    number: i64,
    conditions: Vec<Condition>,
}

/// A condition on the argument with the given index. Only `NotNull` considers the upper 32 bits.
#[derive(Debug, Clone, Copy)]
enum Condition {
    Equal { index: u8, mask: u32, value: u32 },
    Unequal { index: u8, value: u32 },
    NotNull { index: u8 },
}

impl From<i64> for CallRule {
    fn from(number: i64) -> Self {
        let conditions = Vec::new();
        Self { number, conditions }
    }
}

impl CallRule {
    /// Requires the argument `index` to be `value`.
    pub(crate) fn only_if(self, index: u8, value: i32) -> Self {
        self.only_if_bits(index, !0, value)
    }

    /// Requires the bits `mask` of the argument `index` to be `value`.
    pub(crate) fn only_if_bits(mut self, index: u8, mask: i32, value: i32) -> Self {
        let mask = mask.cast_unsigned();
        let value = value.cast_unsigned();
        self.conditions
            .push(Condition::Equal { index, mask, value });
        self
    }

    /// Requires the argument `index` not to be `value`.
    pub(crate) fn unless(mut self, index: u8, value: u32) -> Self {
        self.conditions.push(Condition::Unequal { index, value });
        self
    }

    /// Requires the pointer in the argument `index` not to be null.
    pub(crate) fn unless_null(mut self, index: u8) -> Self {
        self.conditions.push(Condition::NotNull { index });
        self
    }

    /// Returns true if this rule selects the call `number` with `args`.
    pub(crate) fn matches(&self, number: i64, args: &[u64; 6]) -> bool {
        let argument = |index: u8| args[usize::from(index)];
        let holds = |condition: &Condition| match *condition {
            Condition::Equal { index, mask, value } => low_half(argument(index)) & mask == value,
            Condition::Unequal { index, value } => low_half(argument(index)) != value,
            Condition::NotNull { index } => argument(index) != 0,
        };
        number == self.number && self.conditions.iter().all(holds)
    }

    /// Returns the instructions that end with `action` if the rule matches, and otherwise continue
    /// after their end. They are built backward, so that each jump knows its distance.
    fn instructions(&self, action: u32) -> Vec<libc::sock_filter> {
        let mut steps = vec![finish(action)];
        for condition in self.conditions.iter().rev() {
            let to_next_rule = distance(&steps);
            let test = match *condition {
                Condition::Equal { index, mask, value } => vec![
                    load(offset_of(index)),
                    instruction(libc::BPF_ALU | libc::BPF_AND | libc::BPF_K, mask),
                    compare(value, 0, to_next_rule),
                ],
                Condition::Unequal { index, value } => {
                    vec![load(offset_of(index)), compare(value, to_next_rule, 0)]
                }
                Condition::NotNull { index } => vec![
                    load(offset_of(index)),
                    // If the lower half is not 0, skip the test of the upper half.
                    compare(0, 0, 2),
                    load(offset_of(index) + 4),
                    compare(0, to_next_rule, 0),
                ],
            };
            steps.splice(..0, test);
        }
        let number = u32::try_from(self.number).expect("numbers of calls are small");
        let test = [load(NUMBER), compare(number, 0, distance(&steps))];
        steps.splice(..0, test);
        steps
    }
}

/// Builds a BPF program that suspends `calls`, fails `blocked` with ENOSYS, and allows everything
/// else.
pub(super) fn program(calls: &[CallRule], blocked: &[i64]) -> Vec<libc::sock_filter> {
    let fail_with_enosys = libc::SECCOMP_RET_ERRNO | libc::ENOSYS.unsigned_abs();
    // A program for another architecture, such as a 32-bit one, numbers its calls differently, so
    // the rules miss them. It may escape a disk fault, which is then reported as having had no
    // effect. Escaping a partition would go unnoticed, so such a program is killed instead.
    let guards_network = calls.iter().any(|rule| rule.number == libc::SYS_connect);
    let on_other_architecture = if guards_network {
        libc::SECCOMP_RET_KILL_PROCESS
    } else {
        libc::SECCOMP_RET_ALLOW
    };
    let mut steps = vec![
        load(ARCH),
        compare(AUDIT_ARCH.unwrap_or_default(), 1, 0),
        finish(on_other_architecture),
    ];
    for number in blocked {
        steps.extend(CallRule::from(*number).instructions(fail_with_enosys));
    }
    for rule in calls {
        steps.extend(rule.instructions(libc::SECCOMP_RET_USER_NOTIF));
    }
    steps.push(finish(libc::SECCOMP_RET_ALLOW));
    steps
}

pub(super) fn low_half(argument: u64) -> u32 {
    u32::try_from(argument & u64::from(u32::MAX)).expect("the upper half is masked")
}

/// Returns the offset of the lower half of an argument, on a little-endian machine.
fn offset_of(index: u8) -> u32 {
    ARGUMENTS + 8 * u32::from(index)
}

/// Returns the length of a jump over the instructions `skipped`.
fn distance(skipped: &[libc::sock_filter]) -> u8 {
    u8::try_from(skipped.len()).expect("a rule has few conditions")
}

fn instruction(opcode: u32, k: u32) -> libc::sock_filter {
    libc::sock_filter {
        code: u16::try_from(opcode).expect("codes are 16 bits"),
        jt: 0,
        jf: 0,
        k,
    }
}

fn load(offset: u32) -> libc::sock_filter {
    instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset)
}

/// Compares the loaded word with `value`, and skips a number of instructions in either case.
fn compare(value: u32, if_equal: u8, otherwise: u8) -> libc::sock_filter {
    libc::sock_filter {
        jt: if_equal,
        jf: otherwise,
        ..instruction(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, value)
    }
}

/// Returns the instruction that ends the filter with `action`.
fn finish(action: u32) -> libc::sock_filter {
    instruction(libc::BPF_RET | libc::BPF_K, action)
}
