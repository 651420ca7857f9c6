//! The tokens of the fast parsers for JSON Lines and EDN.
//!
//! Parsing dominates the time for a file of many small keys. These parsers read straight from the
//! input buffer into the previous event, whose memory they reuse. They accept only integers,
//! booleans, null, ASCII strings without escapes, keywords, and lists of those. They decline every
//! other event, including every invalid one, and the complete parser then reads it.

use serde_json::Value;

/// The maximum nesting of lists, which is enough for the reads of a keyed transaction.
const DEPTH_MAX: u32 = 4;
/// The number whose eight bytes are all 1.
const BYTES: u64 = u64::MAX / 0xFF;
const POWERS_OF_TEN: [u64; 9] = [
    1,
    10,
    100,
    1_000,
    10_000,
    100_000,
    1_000_000,
    10_000_000,
    100_000_000,
];

/// The input that has not been parsed yet, which is EDN or else JSON. A method that returns `None`
/// may have consumed some of it, except for [`Rest::expect`].
pub(super) struct Rest<'t, const IS_EDN: bool>(pub(super) &'t [u8]);

impl<'t, const IS_EDN: bool> Rest<'t, IS_EDN> {
    #[inline(always)]
    pub(super) fn expect<const N: usize>(&mut self, expected: &[u8; N]) -> Option<()> {
        let (first, rest) = self.0.split_first_chunk()?;
        (first == expected).then(|| self.0 = rest)
    }

    /// Consumes the separator between two fields or elements.
    #[inline(always)]
    pub(super) fn comma(&mut self) -> Option<()> {
        let (comma, space) = (self.expect(b","), self.expect(b" "));
        comma.or(space.filter(|()| IS_EDN))
    }

    /// Parses an integer without a leading zero, eight digits at a time. A fraction or an exponent
    /// remains in the input, where it is no separator.
    #[inline(always)]
    pub(super) fn unsigned(&mut self) -> Option<u64> {
        match *self.0 {
            [digit @ b'0'..=b'9', ..b'0' | b':'.., ..] => {
                self.0 = &self.0[1..];
                return Some(u64::from(digit - b'0'));
            }
            [b'1'..=b'9', ..] => {}
            _ => return None,
        }
        let mut number = 0_u64;
        loop {
            let word = u64::from_le_bytes(*self.0.first_chunk()?) ^ (BYTES * 0x30);
            let others = (word.wrapping_add(BYTES * 0x76) | word) & (BYTES * 0x80);
            let length = others.trailing_zeros() / 8;
            let digits = word.unbounded_shl(64 - 8 * length);
            let pairs = (digits.wrapping_mul(10 << 8 | 1) >> 8) & 0x00FF_00FF_00FF_00FF;
            let fours = (pairs.wrapping_mul(100 << 16 | 1) >> 16) & 0x0000_FFFF_0000_FFFF;
            let shifted = number.checked_mul(POWERS_OF_TEN[length as usize])?;
            number = shifted.checked_add(fours.wrapping_mul(10_000 << 32 | 1) >> 32)?;
            self.0 = &self.0[length as usize..];
            if length < 8 {
                return Some(number);
            }
        }
    }

    /// Parses a string, or in EDN also a keyword.
    #[inline(always)]
    pub(super) fn string(&mut self, string: &mut String) -> Option<()> {
        string.clear();
        let is_keyword = IS_EDN && self.expect(b":").is_some();
        if !is_keyword {
            self.expect(b"\"")?;
        }
        loop {
            let (byte, rest) = self.0.split_first()?;
            match *byte {
                byte @ (b'a'..=b'z' | b'-'..=b'9' | b'A'..=b'Z' | b'_' | b'?') => {
                    string.push(char::from(byte));
                }
                _ if is_keyword => return Some(()),
                b'"' => return self.expect(b"\""),
                byte @ b' '..=b'~' if byte != b'\\' => string.push(char::from(byte)),
                _ => return None,
            }
            self.0 = rest;
        }
    }

    #[inline(always)]
    pub(super) fn value(&mut self, value: &mut Value, depth: u32) -> Option<()> {
        let is_null = if IS_EDN {
            self.expect(b"nil")
        } else {
            self.expect(b"null")
        };
        if is_null.is_some() {
            *value = Value::Null;
        } else if self.0.first()?.is_ascii_digit() {
            match (self.unsigned()?, value) {
                // This avoids a call to drop the old value.
                (number, Value::Number(old)) => *old = number.into(),
                (number, value) => *value = number.into(),
            }
        } else {
            self.0 = Self(self.0).rare_or_nested(value, depth)?;
        }
        Some(())
    }

    /// Parses a value other than null or a natural number, and returns the input after it.
    fn rare_or_nested(mut self, value: &mut Value, depth: u32) -> Option<&'t [u8]> {
        match (self.0.first()?, &mut *value) {
            (b'[', Value::Array(items)) => self.list(items, depth)?,
            (b'"' | b':', Value::String(string)) => self.string(string)?,
            (first @ (b'[' | b'"' | b':'), _) => {
                *value = match first {
                    b'[' => Value::Array(Vec::new()),
                    _ => Value::String(String::new()),
                };
                return self.rare_or_nested(value, depth);
            }
            (b't', _) => *value = self.expect(b"true").map(|()| Value::Bool(true))?,
            (b'f', _) => *value = self.expect(b"false").map(|()| Value::Bool(false))?,
            _ => {
                self.expect(b"-")?;
                // `-0` is a floating-point number.
                let magnitude = self.unsigned().filter(|magnitude| *magnitude > 0)?;
                *value = Value::from(-i64::try_from(magnitude).ok()?);
            }
        }
        Some(self.0)
    }

    #[inline(always)]
    fn list(&mut self, items: &mut Vec<Value>, depth: u32) -> Option<()> {
        self.expect(b"[").filter(|()| depth < DEPTH_MAX)?;
        let mut count = 0;
        while self.expect(b"]").is_none() {
            if count > 0 {
                self.comma()?;
            }
            if count == items.len() {
                items.push(Value::Null);
            }
            self.value(&mut items[count], depth + 1)?;
            count += 1;
        }
        if count < items.len() {
            items.truncate(count);
        }
        Some(())
    }
}

/// Calls `visit` with every prefix of `line`, and with every copy in which one byte is deleted,
/// inserted or replaced.
#[cfg(test)]
pub(super) fn for_each_mutation(line: &[u8], mut visit: impl FnMut(&[u8])) {
    for at in 0..line.len() {
        let (before, after) = line.split_at(at);
        visit(before);
        visit(&[before, &after[1..]].concat());
        for byte in b"09-.eN:;#\"\\,[]} \r\n\xff" {
            visit(&[before, &[*byte], after].concat());
            visit(&[before, &[*byte], &after[1..]].concat());
        }
    }
}
