//! The extended attributes of the inodes on a simulated disk.

use std::ffi::OsStr;

use fuser::ReplyXattr;
use nix::errno::Errno;

use super::{FuseServer, fuse_errno};

impl FuseServer {
    pub(super) fn get_attribute(&self, number: u64, name: &OsStr) -> Result<Vec<u8>, Errno> {
        let state = self.state()?;
        let value = state.volume.inode(number)?.extended_attributes.get(name);
        value.cloned().ok_or(Errno::ENODATA)
    }

    /// Returns the names of all attributes, each followed by a NUL.
    pub(super) fn list_attributes(&self, number: u64) -> Result<Vec<u8>, Errno> {
        let state = self.state()?;
        let names = state.volume.inode(number)?.extended_attributes.keys();
        let names = names.flat_map(|name| name.as_encoded_bytes().iter().chain(&[0]));
        Ok(names.copied().collect())
    }

    pub(super) fn set_attribute(
        &self,
        number: u64,
        name: &OsStr,
        value: &[u8],
        flags: i32,
    ) -> Result<(), Errno> {
        let mut state = self.state()?;
        state.make()?;
        let attributes = &mut state.volume.inode_mut(number)?.extended_attributes;
        match (flags, attributes.contains_key(name)) {
            (libc::XATTR_CREATE, true) => return Err(Errno::EEXIST),
            (libc::XATTR_REPLACE, false) => return Err(Errno::ENODATA),
            _ => attributes.insert(name.to_owned(), value.to_vec()),
        };
        Ok(())
    }

    pub(super) fn remove_attribute(&self, number: u64, name: &OsStr) -> Result<(), Errno> {
        let mut state = self.state()?;
        let attributes = &mut state.volume.inode_mut(number)?.extended_attributes;
        attributes.remove(name).map(drop).ok_or(Errno::ENODATA)
    }
}

/// Replies with `result` if it fits into `size` bytes. A size of 0 asks for its length.
pub(super) fn reply_sized(result: Result<Vec<u8>, Errno>, size: u32, reply: ReplyXattr) {
    let bytes = match result {
        Ok(bytes) => bytes,
        Err(errno) => return reply.error(fuse_errno(errno)),
    };
    match u32::try_from(bytes.len()) {
        Ok(length) if size == 0 => reply.size(length),
        Ok(length) if length <= size => reply.data(&bytes),
        _ => reply.error(fuse_errno(Errno::ERANGE)),
    }
}
