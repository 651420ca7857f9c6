//! One process with the code in its vdso, and the numbers that the code goes by.

use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::FileExt,
    process::Command,
};

use super::{SkewParameters, vdso::Vdso};
use crate::sys::{TracedProcess, skew::SkewCode, trace_from_exec};

/// A process whose clock can be changed.
#[derive(Debug)]
pub(super) struct PatchedProcess {
    /// The memory that the process had when it was patched: a later one is not reached by it.
    memory: File,
    /// Where the code begins.
    code_at: u64,
    /// Where the two copies are.
    copies_at: u64,
}

/// How a copy lies in memory: offset, base, rate, period.
const COPY_BYTES: usize = 32;

/// Makes a process wait for [`PatchedProcess::adopt`].
pub(super) fn trace(command: &mut Command) {
    trace_from_exec(command);
}

impl PatchedProcess {
    /// Puts the code into a process that this thread has just spawned, which is held at its start,
    /// and lets it run with this setting.
    pub(super) fn adopt(pid: u32, parameters: &SkewParameters) -> Result<Self, String> {
        let raw = i32::try_from(pid).map_err(|_| "its pid is none".to_owned())?;
        let traced = TracedProcess::await_first_exec(raw)
            .map_err(|error| format!("it cannot be traced: {error}"))?;
        let patched = Self::put(&traced, raw, parameters)?;
        traced
            .detach()
            .map_err(|error| format!("it cannot be let go: {error}"))?;
        Ok(patched)
    }

    /// Puts the code into a process that is held.
    pub(super) fn put(
        traced: &TracedProcess,
        pid: i32,
        parameters: &SkewParameters,
    ) -> Result<Self, String> {
        let (from, memory, bytes) = vdso_of(pid, pid)?;
        let code = SkewCode::new();
        let patch = patch(&bytes, from, &code, parameters)?;
        for (offset, bytes) in &patch.writes {
            write(&memory, traced, from + *offset as u64, bytes)?;
        }
        Ok(Self::at(memory, from + patch.code_at as u64, &code))
    }

    /// Finds the code in a process that was born with it; `thread` is one of it that lives.
    pub(super) fn find(pid: i32, thread: i32) -> Option<Self> {
        let (from, memory, bytes) = vdso_of(pid, thread).ok()?;
        let code = SkewCode::new();
        // What is behind the numbers never changes.
        let (numbers, text) = code.bytes.split_at(code.text);
        let text_at = bytes.windows(text.len()).position(|part| part == text)?;
        let code_at = text_at.checked_sub(numbers.len())?;
        Some(Self::at(memory, from + code_at as u64, &code))
    }

    fn at(memory: File, code_at: u64, code: &SkewCode) -> Self {
        Self {
            memory,
            code_at,
            copies_at: code_at + code.copies as u64,
        }
    }

    /// Changes the clock, from one call of the program to the next.
    pub(super) fn write(&self, parameters: &SkewParameters) -> io::Result<()> {
        let next = self.word(self.code_at)? + 1;
        let copy_at = self.copies_at + (next & 1) * COPY_BYTES as u64;
        self.memory.write_all_at(&copy(parameters), copy_at)?;
        self.memory.write_all_at(&next.to_le_bytes(), self.code_at)
    }

    /// What the code in the process goes by now.
    pub(super) fn read(&self) -> io::Result<SkewParameters> {
        let copy_at = self.copies_at + (self.word(self.code_at)? & 1) * COPY_BYTES as u64;
        let mut words = [0; 4];
        for (index, value) in (0..).zip(&mut words) {
            *value = self.word(copy_at + index * 8)?.cast_signed();
        }
        let [offset_ns, base_ns, rate, period_ns] = words;
        Ok(SkewParameters {
            offset_ns,
            base_ns,
            rate,
            period_ns,
        })
    }

    fn word(&self, at: u64) -> io::Result<u64> {
        let mut word = [0; 8];
        self.memory.read_exact_at(&mut word, at)?;
        Ok(u64::from_le_bytes(word))
    }
}

fn copy(parameters: &SkewParameters) -> Vec<u8> {
    let SkewParameters {
        offset_ns,
        base_ns,
        rate,
        period_ns,
    } = *parameters;
    let words = [offset_ns, base_ns, rate, period_ns];
    words.into_iter().flat_map(i64::to_le_bytes).collect()
}

/// What is to be written where in a vdso, in this order.
struct VdsoPatch {
    writes: Vec<(usize, Vec<u8>)>,
    code_at: usize,
}

fn patch(
    bytes: &[u8],
    from: u64,
    code: &SkewCode,
    parameters: &SkewParameters,
) -> Result<VdsoPatch, String> {
    let vdso = Vdso::new(bytes).map_err(|error| error.to_string())?;
    let functions = vdso.functions().map_err(|error| error.to_string())?;
    let code_at = vdso.room(code.bytes.len());
    let code_at = code_at.map_err(|error| error.to_string())?;
    let mut blob = code.bytes.to_vec();
    let mut put =
        |offset: usize, bytes: &[u8]| blob[offset..offset + bytes.len()].copy_from_slice(bytes);
    put(code.copies, &copy(parameters));
    let mut writes = Vec::new();
    for (name, entry, real) in [
        (
            "clock_gettime",
            code.clock_gettime,
            Some(code.real_clock_gettime),
        ),
        (
            "gettimeofday",
            code.gettimeofday,
            Some(code.real_gettimeofday),
        ),
        ("time", code.time, None),
    ] {
        // Some look for the name with a prefix, and some without.
        let named = |symbol: &&super::vdso::Symbol| {
            symbol.name == name || symbol.name.strip_prefix("__vdso_") == Some(name)
        };
        let mut symbols = functions.iter().filter(named).peekable();
        let first = symbols.peek();
        let first = first.ok_or_else(|| format!("this kernel's vdso has no {name}"))?;
        if let Some(real) = real {
            put(real, &(from + first.value).to_le_bytes());
        }
        let entry = (code_at + entry) as u64;
        writes.extend(symbols.map(|symbol| (symbol.value_at, entry.to_le_bytes().to_vec())));
    }
    writes.insert(0, (code_at, blob));
    Ok(VdsoPatch { writes, code_at })
}

/// Through `/proc/PID/mem`, which must go on to work while the process runs; the words that a
/// kernel refuses there say what to allow.
fn write(memory: &File, traced: &TracedProcess, at: u64, bytes: &[u8]) -> Result<(), String> {
    let Err(error) = memory.write_all_at(bytes, at) else {
        return Ok(());
    };
    let pokes = traced.poke(at, 0).is_ok();
    let how = if pokes {
        "; this kernel forbids it for /proc/PID/mem: boot it with \
                 `proc_mem.force_override=always`"
    } else {
        ""
    };
    Err(format!("its vdso cannot be written: {error}{how}"))
}

/// Where the vdso of a process lies, the process's memory, and the vdso's bytes.
fn vdso_of(pid: i32, thread: i32) -> Result<(u64, File, Vec<u8>), String> {
    let task = format!("/proc/{pid}/task/{thread}");
    let maps = fs::read_to_string(format!("{task}/maps"));
    let maps = maps.map_err(|error| format!("its memory map cannot be read: {error}"))?;
    let (from, to) = vdso_in(&maps)?;
    let memory = format!("{task}/mem");
    let memory = OpenOptions::new().read(true).write(true).open(memory);
    let memory = memory.map_err(|error| format!("its memory cannot be opened: {error}"))?;
    let mut bytes = vec![0; usize::try_from(to - from).expect("64 bits")];
    let read = memory.read_exact_at(&mut bytes, from);
    read.map_err(|error| format!("its vdso cannot be read: {error}"))?;
    Ok((from, memory, bytes))
}

fn vdso_in(maps: &str) -> Result<(u64, u64), String> {
    let line = maps.lines().find(|line| line.ends_with("[vdso]"));
    let range = line.and_then(|line| {
        let (from, rest) = line.split_once('-')?;
        let to = rest.split(' ').next()?;
        let number = |hex| u64::from_str_radix(hex, 16).ok();
        Some((number(from)?, number(to)?))
    });
    range.ok_or_else(|| {
        "it has no vdso: it is a program of 32 bits, or the kernel was booted with `vdso=0`".into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_without_a_vdso_is_refused_with_the_reason() {
        let with = "7ffd0000-7ffd1000 r--p 00000000 00:00 0    [vvar]\n\
                    7ffd1000-7ffd3000 r-xp 00000000 00:00 0    [vdso]\n";
        assert_eq!(vdso_in(with), Ok((0x7ffd_1000, 0x7ffd_3000)));
        for without in ["", with.lines().next().unwrap(), "nonsense [vdso]"] {
            let why = vdso_in(without).unwrap_err();
            assert!(
                why.contains("it has no vdso") && why.contains("`vdso=0`"),
                "{why}"
            );
        }
    }
}
