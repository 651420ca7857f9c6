//! Parses a vDSO image to find its function symbols and its free space.
//!
//! The image is a 64-bit little-endian ELF file, as mapped by the kernel. It is not trusted: an
//! offset outside the image is an error, never a panic. The byte ranges in this file are the fields
//! of `Elf64_Ehdr`, `Elf64_Shdr`, `Elf64_Phdr` and `Elf64_Sym`; see elf(5).

/// The reason why a vDSO cannot be patched.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum VdsoError {
    #[error("the vDSO is not a 64-bit ELF file")]
    NotElf,
    #[error("the vDSO's {0} is out of bounds")]
    OutOfBounds(&'static str),
    #[error("the vDSO has no {0}")]
    Missing(&'static str),
    #[error("the vDSO has {free} free bytes at its end, but the patch needs {needed}")]
    NoSpace { free: usize, needed: usize },
}

/// A function symbol.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Symbol {
    pub(super) name: String,
    /// The offset of the function.
    pub(super) value: u64,
    /// The offset of the eight bytes that store `value`.
    pub(super) value_at: usize,
}

/// A vDSO image and its section headers.
pub(super) struct Vdso<'a> {
    bytes: &'a [u8],
    sections: Vec<Section>,
    /// The offset of the end of the section header table.
    section_table_end: usize,
}

const SECTION_BYTES: usize = 64;
const SEGMENT_BYTES: usize = 56;
const SYMBOL_BYTES: usize = 24;
/// The type of a loadable segment.
const LOAD: u32 = 1;
/// The section type of a dynamic symbol table.
const DYNSYM: u32 = 11;
/// The symbol type of a function.
const FUNCTION: u8 = 2;

impl<'a> Vdso<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Result<Self, VdsoError> {
        if !bytes.starts_with(b"\x7fELF\x02\x01") {
            return Err(VdsoError::NotElf);
        }
        let header = part(bytes, 0, 64, "header")?;
        let count = usize::from(u16::from_le_bytes([header[60], header[61]]));
        let table_at = read_offset(&header[40..48]);
        let table = part(
            bytes,
            table_at,
            count * SECTION_BYTES,
            "section header table",
        )?;
        let sections = table.chunks_exact(SECTION_BYTES).map(|section| Section {
            kind: word32(&section[4..8]),
            offset: read_offset(&section[24..32]),
            size: read_offset(&section[32..40]),
            link: word32(&section[40..44]) as usize,
        });
        Ok(Self {
            bytes,
            sections: sections.collect(),
            section_table_end: table_at + table.len(),
        })
    }

    /// Returns the exported functions.
    pub(super) fn functions(&self) -> Result<Vec<Symbol>, VdsoError> {
        let mut functions = Vec::new();
        for section in self
            .sections
            .iter()
            .filter(|section| section.kind == DYNSYM)
        {
            let strings = self.sections.get(section.link);
            let strings = strings.ok_or(VdsoError::Missing("string table"))?.offset;
            let symbols = part(self.bytes, section.offset, section.size, "symbol table")?;
            for (index, symbol) in symbols.chunks_exact(SYMBOL_BYTES).enumerate() {
                let symbol_type = symbol[4] & 0xf;
                if symbol_type == FUNCTION {
                    functions.push(Symbol {
                        name: self.name(strings.saturating_add(word32(&symbol[..4]) as usize))?,
                        value: word64(&symbol[8..16]),
                        value_at: section.offset + index * SYMBOL_BYTES + 8,
                    });
                }
            }
        }
        Ok(functions)
    }

    /// Returns a 16-byte-aligned offset after all used bytes, at which `needed` bytes are free.
    pub(super) fn free_space(&self, needed: usize) -> Result<usize, VdsoError> {
        // Treat all nonzero bytes as used, even if no section covers them.
        let used = self.bytes.iter().rposition(|byte| *byte != 0);
        let mut end = self.section_table_end.max(used.map_or(0, |last| last + 1));
        for section in &self.sections {
            end = end.max(section.offset.saturating_add(section.size));
        }
        let end = end.next_multiple_of(16);
        let free = self.bytes.len().saturating_sub(end);
        if free >= needed {
            Ok(end)
        } else {
            Err(VdsoError::NoSpace { free, needed })
        }
    }

    /// Returns the writes that extend the loadable segment up to the offset `end`, each as the
    /// offset of a size and its new value. rustix rejects a symbol outside that segment.
    pub(super) fn cover(&self, end: usize) -> Result<[(usize, u64); 2], VdsoError> {
        let count = usize::from(u16::from_le_bytes([self.bytes[56], self.bytes[57]]));
        let table_at = read_offset(&self.bytes[32..40]);
        let what = "program header table";
        let table = part(self.bytes, table_at, count * SEGMENT_BYTES, what)?;
        let mut segments = table.chunks_exact(SEGMENT_BYTES).enumerate();
        let loadable = segments.rfind(|(_, segment)| word32(&segment[..4]) == LOAD);
        let (index, segment) = loadable.ok_or(VdsoError::Missing("loadable segment"))?;
        let size = (end as u64).saturating_sub(word64(&segment[8..16]));
        let at = table_at + index * SEGMENT_BYTES;
        // The size in the file, and in memory.
        Ok([(at + 32, size), (at + 40, size)])
    }

    fn name(&self, at: usize) -> Result<String, VdsoError> {
        let bytes = self.bytes.get(at..).ok_or(VdsoError::OutOfBounds("name"))?;
        let name = bytes.iter().take_while(|byte| **byte != 0);
        Ok(String::from_utf8_lossy(&name.copied().collect::<Vec<u8>>()).into_owned())
    }
}

struct Section {
    kind: u32,
    offset: usize,
    size: usize,
    /// The index of the associated string table.
    link: usize,
}

fn part<'a>(
    bytes: &'a [u8],
    offset: usize,
    size: usize,
    what: &'static str,
) -> Result<&'a [u8], VdsoError> {
    let end = offset.saturating_add(size);
    bytes.get(offset..end).ok_or(VdsoError::OutOfBounds(what))
}

/// Reads an offset or size. A value that overflows `usize` saturates, which puts it out of bounds.
fn read_offset(bytes: &[u8]) -> usize {
    usize::try_from(word64(bytes)).unwrap_or(usize::MAX)
}

fn word32(bytes: &[u8]) -> u32 {
    u32::from_le_bytes(bytes.try_into().expect("the slice has four bytes"))
}

fn word64(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(bytes.try_into().expect("the slice has eight bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the vDSO of the current process.
    fn own_vdso() -> Vec<u8> {
        use std::{fs::File, os::unix::fs::FileExt};
        let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
        let line = maps.lines().find(|line| line.ends_with("[vdso]")).unwrap();
        let (from, rest) = line.split_once('-').unwrap();
        let to = rest.split(' ').next().unwrap();
        let [from, to] = [from, to].map(|hex| u64::from_str_radix(hex, 16).unwrap());
        let mut bytes = vec![0; usize::try_from(to - from).unwrap()];
        File::open("/proc/self/mem")
            .unwrap()
            .read_exact_at(&mut bytes, from)
            .unwrap();
        bytes
    }

    #[test]
    fn finds_functions_and_free_space_in_own_vdso() {
        let bytes = own_vdso();
        let vdso = Vdso::new(&bytes).unwrap();
        let functions = vdso.functions().unwrap();
        for name in ["__vdso_clock_gettime", "__vdso_gettimeofday", "__vdso_time"] {
            let symbol = functions.iter().find(|symbol| symbol.name == name).unwrap();
            assert!(symbol.value > 0 && symbol.value < bytes.len() as u64);
            assert_eq!(
                word64(&bytes[symbol.value_at..symbol.value_at + 8]),
                symbol.value
            );
        }
        let free_space = vdso.free_space(64).unwrap();
        assert!(bytes[free_space..].iter().all(|byte| *byte == 0) && free_space.is_multiple_of(16));
        let most = bytes.len() - free_space;
        assert!(vdso.free_space(most).is_ok());
        let free = most;
        let needed = most + 1;
        assert_eq!(
            vdso.free_space(needed),
            Err(VdsoError::NoSpace { free, needed })
        );
    }

    #[test]
    fn corrupt_image_never_causes_a_panic() {
        assert_eq!(Vdso::new(b"#!/bin/sh").err(), Some(VdsoError::NotElf));
        let bytes = own_vdso();
        for length in [8, 63, 64, 100, bytes.len() / 2] {
            let functions = Vdso::new(&bytes[..length]).and_then(|cut| cut.functions());
            assert!(functions.is_err() || length > 100);
        }
        // Corrupting any byte must give a result or an error, never a panic.
        for offset in 6..bytes.len() {
            let mut wrong = bytes.clone();
            wrong[offset] ^= 0xff;
            let _ = Vdso::new(&wrong)
                .map(|vdso| (vdso.functions(), vdso.free_space(16), vdso.cover(16)));
        }
    }
}
