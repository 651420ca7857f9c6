//! Injects the skew code into the vDSO of one process, and reads and writes its parameters.
//!
//! The *skew code* (`sys/skew.rs`) replaces the vDSO's time functions, and adds an offset that its
//! parameters define. It goes into the free space at the end of the vDSO, and the symbols of the
//! time functions are redirected to it. It starts with a counter, whose lowest bit selects the
//! active one of two copies of the parameters, so that they can change while the process runs.

use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::FileExt,
    process::Command,
};

use super::{skew::SkewParameters, vdso::Vdso};
use crate::sys::{TracedProcess, skew::SkewCode, trace_from_exec};

/// A process whose vDSO contains the skew code.
#[derive(Debug)]
pub(super) struct PatchedProcess {
    /// The address space that was patched. This handle does not follow the process across an exec.
    memory: File,
    /// The address of the injected code.
    code_at: u64,
    /// The address of the two copies of the parameters.
    copies_at: u64,
}

/// The size of one copy of the parameters: offset, base, rate and period.
const COPY_BYTES: usize = 32;

/// Configures `command` to stop at its first exec, until [`PatchedProcess::adopt`] resumes it.
pub(super) fn trace(command: &mut Command) {
    trace_from_exec(command);
}

impl PatchedProcess {
    /// Patches the stopped process `pid`, which this thread has just spawned, and resumes it with
    /// `parameters`.
    pub(super) fn adopt(pid: u32, parameters: &SkewParameters) -> Result<Self, String> {
        let raw = i32::try_from(pid).map_err(|_| "invalid pid".to_owned())?;
        let traced = TracedProcess::await_first_exec(raw)
            .map_err(|error| format!("cannot trace the process: {error}"))?;
        let patched = Self::inject(&traced, raw, parameters)?;
        traced
            .detach()
            .map_err(|error| format!("cannot detach from the process: {error}"))?;
        Ok(patched)
    }

    /// Patches a process that is stopped under ptrace.
    pub(super) fn inject(
        traced: &TracedProcess,
        pid: i32,
        parameters: &SkewParameters,
    ) -> Result<Self, String> {
        let (vdso_at, memory, bytes) = vdso_of(pid, pid)?;
        let code = SkewCode::new();
        let patch = patch(&bytes, vdso_at, &code, parameters)?;
        for (offset, bytes) in &patch.writes {
            write(&memory, traced, vdso_at + *offset as u64, bytes)?;
        }
        Ok(Self::at(memory, vdso_at + patch.code_at as u64, &code))
    }

    /// Locates the code in a process that inherited it by forking. `thread` must be a live thread
    /// of `pid`.
    pub(super) fn find(pid: i32, thread: i32) -> Option<Self> {
        let (vdso_at, memory, bytes) = vdso_of(pid, thread).ok()?;
        let code = SkewCode::new();
        // Search for the instructions, which never change, unlike the data before them.
        let (data, text) = code.bytes.split_at(code.text);
        let text_at = bytes.windows(text.len()).position(|part| part == text)?;
        let code_at = text_at.checked_sub(data.len())?;
        Some(Self::at(memory, vdso_at + code_at as u64, &code))
    }

    fn at(memory: File, code_at: u64, code: &SkewCode) -> Self {
        Self {
            memory,
            code_at,
            copies_at: code_at + code.copies as u64,
        }
    }

    /// Replaces the parameters atomically, by filling the inactive copy and then switching to it.
    pub(super) fn write(&self, parameters: &SkewParameters) -> io::Result<()> {
        let next = self.read_word(self.code_at)? + 1;
        let copy_at = self.copies_at + (next & 1) * COPY_BYTES as u64;
        self.memory
            .write_all_at(&encode_parameters(parameters), copy_at)?;
        self.memory.write_all_at(&next.to_le_bytes(), self.code_at)
    }

    /// Reads the active copy of the parameters.
    pub(super) fn read(&self) -> io::Result<SkewParameters> {
        let copy_at = self.copies_at + (self.read_word(self.code_at)? & 1) * COPY_BYTES as u64;
        let mut words = [0; 4];
        for (index, value) in (0..).zip(&mut words) {
            *value = self.read_word(copy_at + index * 8)?.cast_signed();
        }
        let [offset_ns, base_ns, rate, period_ns] = words;
        Ok(SkewParameters {
            offset_ns,
            base_ns,
            rate,
            period_ns,
        })
    }

    fn read_word(&self, at: u64) -> io::Result<u64> {
        let mut word = [0; 8];
        self.memory.read_exact_at(&mut word, at)?;
        Ok(u64::from_le_bytes(word))
    }
}

fn encode_parameters(parameters: &SkewParameters) -> Vec<u8> {
    let SkewParameters {
        offset_ns,
        base_ns,
        rate,
        period_ns,
    } = *parameters;
    let words = [offset_ns, base_ns, rate, period_ns];
    words.into_iter().flat_map(i64::to_le_bytes).collect()
}

/// The writes that patch a vDSO, as offsets and bytes, in the order in which to apply them.
struct VdsoPatch {
    writes: Vec<(usize, Vec<u8>)>,
    code_at: usize,
}

/// Computes the patch for the vDSO image `bytes`, which is mapped at the address `vdso_at`.
fn patch(
    bytes: &[u8],
    vdso_at: u64,
    code: &SkewCode,
    parameters: &SkewParameters,
) -> Result<VdsoPatch, String> {
    let parse = |vdso: Vdso<'_>| {
        let code_at = vdso.free_space(code.bytes.len())?;
        let segment_sizes = vdso.cover(code_at + code.bytes.len())?;
        Ok((vdso.functions()?, code_at, segment_sizes))
    };
    let parsed = Vdso::new(bytes).and_then(parse);
    let (functions, code_at, segment_sizes) = parsed.map_err(|error| error.to_string())?;

    let mut injected_code = code.bytes.to_vec();
    let mut put = |offset: usize, bytes: &[u8]| {
        injected_code[offset..offset + bytes.len()].copy_from_slice(bytes);
    };
    put(code.copies, &encode_parameters(parameters));
    // The vDSO's loadable segment must grow to include the code.
    let mut writes = Vec::from(segment_sizes.map(|(at, size)| (at, size.to_le_bytes().to_vec())));

    // Each row has a function, the offset of its replacement, and the offset at which the
    // replacement expects the address of the original, if it calls that.
    for (name, entry, original_slot) in [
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
        // Runtimes look up the symbol with or without the `__vdso_` prefix.
        let named = |symbol: &&super::vdso::Symbol| {
            symbol.name == name || symbol.name.strip_prefix("__vdso_") == Some(name)
        };

        let mut symbols = functions.iter().filter(named).peekable();
        let original = symbols.peek();
        let original =
            original.ok_or_else(|| format!("this kernel's vDSO has no symbol {name}"))?;
        if let Some(original_slot) = original_slot {
            put(original_slot, &(vdso_at + original.value).to_le_bytes());
        }

        let entry = (code_at + entry) as u64;
        writes.extend(symbols.map(|symbol| (symbol.value_at, entry.to_le_bytes().to_vec())));
    }

    // The code is written first, before any symbol points to it.
    writes.insert(0, (code_at, injected_code));
    Ok(VdsoPatch { writes, code_at })
}

/// Writes `bytes` through `/proc/PID/mem`, which later updates of the running process also need. If
/// only ptrace can write there, the error names the boot option to change.
fn write(memory: &File, traced: &TracedProcess, at: u64, bytes: &[u8]) -> Result<(), String> {
    let Err(error) = memory.write_all_at(bytes, at) else {
        return Ok(());
    };
    let ptrace_can_write = traced.poke(at, 0).is_ok();
    let hint = if ptrace_can_write {
        "; the kernel restricts writes through /proc/PID/mem, so boot it with \
         `proc_mem.force_override=always`"
    } else {
        ""
    };
    Err(format!("cannot write to the vDSO: {error}{hint}"))
}

/// Returns the address of the vDSO of a process, a handle to its memory, and the vDSO's contents.
fn vdso_of(pid: i32, thread: i32) -> Result<(u64, File, Vec<u8>), String> {
    let task = format!("/proc/{pid}/task/{thread}");
    let maps = fs::read_to_string(format!("{task}/maps"));
    let maps = maps.map_err(|error| format!("cannot read the memory map: {error}"))?;
    let (from, to) = vdso_in(&maps)?;
    let memory = format!("{task}/mem");
    let memory = OpenOptions::new().read(true).write(true).open(memory);
    let memory = memory.map_err(|error| format!("cannot open the process's memory: {error}"))?;
    let mut bytes = vec![0; usize::try_from(to - from).expect("64 bits")];
    let read = memory.read_exact_at(&mut bytes, from);
    read.map_err(|error| format!("cannot read the vDSO: {error}"))?;
    Ok((from, memory, bytes))
}

/// Returns the start and the end of the vDSO in a memory map.
pub(super) fn vdso_in(maps: &str) -> Result<(u64, u64), String> {
    let line = maps.lines().find(|line| line.ends_with("[vdso]"));
    let range = line.and_then(|line| {
        let (from, rest) = line.split_once('-')?;
        let to = rest.split(' ').next()?;
        let number = |hex| u64::from_str_radix(hex, 16).ok();
        Some((number(from)?, number(to)?))
    });
    range.ok_or_else(|| {
        "the process has no vDSO: it is a 32-bit executable, or the kernel was booted with \
         `vdso=0`"
            .into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_without_a_vdso_is_rejected() {
        let with = "7ffd0000-7ffd1000 r--p 00000000 00:00 0    [vvar]\n\
                    7ffd1000-7ffd3000 r-xp 00000000 00:00 0    [vdso]\n";
        assert_eq!(vdso_in(with), Ok((0x7ffd_1000, 0x7ffd_3000)));
        let errors = ["", with.lines().next().unwrap(), "nonsense [vdso]"]
            .map(|without| vdso_in(without).unwrap_err());
        assert!(errors.iter().all(|error| *error == errors[0]));
        insta::assert_snapshot!(errors[0]);
    }
}
