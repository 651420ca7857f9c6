//! The vdso as bytes: which names it has, where they point, and where it has room.
//!
//! An ELF file of 64 bits, little-endian, as the kernel maps it. Nothing of it is believed: a place
//! outside the bytes is an error, never a panic.

/// Why a vdso cannot be patched.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum VdsoError {
    #[error("the vdso is not an ELF file of 64 bits")]
    NotElf,
    #[error("the vdso's {0} lies outside of it")]
    Outside(&'static str),
    #[error("the vdso has no {0}")]
    Missing(&'static str),
    #[error("the vdso has {free} free bytes at its end, and {needed} are needed")]
    NoRoom { free: usize, needed: usize },
}

/// A name of a function, and the place of the eight bytes that say where it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Symbol {
    pub(super) name: String,
    /// Where the function is.
    pub(super) value: u64,
    /// Where that is written.
    pub(super) value_at: usize,
}

/// A vdso's bytes, and its sections.
pub(super) struct Vdso<'a> {
    bytes: &'a [u8],
    sections: Vec<Section>,
    /// Where the list of them ends.
    list_end: usize,
}

const SECTION_BYTES: usize = 64;
const SYMBOL_BYTES: usize = 24;
/// The type of a section that holds dynamic symbols.
const DYNSYM: u32 = 11;
/// The type of a symbol that is a function.
const FUNCTION: u8 = 2;

impl<'a> Vdso<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Result<Self, VdsoError> {
        if !bytes.starts_with(b"\x7fELF\x02\x01") {
            return Err(VdsoError::NotElf);
        }
        let header = part(bytes, 0, 64, "header")?;
        let count = usize::from(u16::from_le_bytes([header[60], header[61]]));
        let list_at = place(&header[40..48]);
        let list = part(bytes, list_at, count * SECTION_BYTES, "list of sections")?;
        let sections = list.chunks_exact(SECTION_BYTES).map(|section| Section {
            kind: word32(&section[4..8]),
            offset: place(&section[24..32]),
            size: place(&section[32..40]),
            link: word32(&section[40..44]) as usize,
        });
        Ok(Self {
            bytes,
            sections: sections.collect(),
            list_end: list_at + list.len(),
        })
    }

    /// The functions that it offers.
    pub(super) fn functions(&self) -> Result<Vec<Symbol>, VdsoError> {
        let mut functions = Vec::new();
        for section in self.sections.iter().filter(|it| it.kind == DYNSYM) {
            let strings = self.sections.get(section.link);
            let strings = strings.ok_or(VdsoError::Missing("table of names"))?.offset;
            let symbols = part(self.bytes, section.offset, section.size, "table of symbols")?;
            for (index, symbol) in symbols.chunks_exact(SYMBOL_BYTES).enumerate() {
                if symbol[4] & 15 == FUNCTION {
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

    /// A place for `needed` bytes behind everything that the file holds, at a multiple of 16.
    pub(super) fn room(&self, needed: usize) -> Result<usize, VdsoError> {
        // What is not zero is used, whatever the file says.
        let used = self.bytes.iter().rposition(|byte| *byte != 0);
        let mut end = self.list_end.max(used.map_or(0, |last| last + 1));
        for section in &self.sections {
            end = end.max(section.offset.saturating_add(section.size));
        }
        let end = end.next_multiple_of(16);
        let free = self.bytes.len().saturating_sub(end);
        if free >= needed {
            Ok(end)
        } else {
            Err(VdsoError::NoRoom { free, needed })
        }
    }

    fn name(&self, at: usize) -> Result<String, VdsoError> {
        let bytes = self.bytes.get(at..).ok_or(VdsoError::Outside("name"))?;
        let name = bytes.iter().take_while(|byte| **byte != 0);
        Ok(String::from_utf8_lossy(&name.copied().collect::<Vec<u8>>()).into_owned())
    }
}

struct Section {
    kind: u32,
    offset: usize,
    size: usize,
    /// The section that holds its names.
    link: usize,
}

fn part<'a>(
    bytes: &'a [u8],
    offset: usize,
    size: usize,
    what: &'static str,
) -> Result<&'a [u8], VdsoError> {
    let end = offset.saturating_add(size);
    bytes.get(offset..end).ok_or(VdsoError::Outside(what))
}

/// An offset or a size; one that does not fit lies outside of any vdso.
fn place(bytes: &[u8]) -> usize {
    usize::try_from(word64(bytes)).unwrap_or(usize::MAX)
}

fn word32(bytes: &[u8]) -> u32 {
    u32::from_le_bytes(bytes.try_into().expect("four bytes were cut out"))
}

fn word64(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(bytes.try_into().expect("eight bytes were cut out"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What the kernel maps into this very process.
    fn own() -> Vec<u8> {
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
    fn the_functions_of_this_kernels_vdso_are_found_and_there_is_room_behind_them() {
        let bytes = own();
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
        let room = vdso.room(64).unwrap();
        assert!(bytes[room..].iter().all(|byte| *byte == 0) && room.is_multiple_of(16));
        let most = bytes.len() - room;
        assert!(vdso.room(most).is_ok());
        let (free, needed) = (most, most + 1);
        assert_eq!(vdso.room(needed), Err(VdsoError::NoRoom { free, needed }));
    }

    #[test]
    fn bytes_that_lie_are_refused_wherever_they_lie() {
        assert_eq!(Vdso::new(b"#!/bin/sh").err(), Some(VdsoError::NotElf));
        let bytes = own();
        for length in [8, 63, 64, 100, bytes.len() / 2] {
            let functions = Vdso::new(&bytes[..length]).and_then(|cut| cut.functions());
            assert!(functions.is_err() || length > 100);
        }
        // Any byte of the header and of the lists may be wrong: an answer or an error, no panic.
        for offset in 6..bytes.len() {
            let mut wrong = bytes.clone();
            wrong[offset] ^= 0xff;
            let _ = Vdso::new(&wrong).map(|vdso| (vdso.functions(), vdso.room(16)));
        }
    }
}
