//! Handles the FUSE requests for attributes and directory entries.
//!
//! `FuseServer::change` wraps an operation in its *crash points*, the moments before and after it
//! at which a fault can stop the node. `FuseServer::enter` counts the kernel's reference to the
//! inode that an operation returns.

use std::ffi::OsStr;

use fuser::{FileAttr, INodeNo, Request, TimeOrNow};
use nix::errno::Errno;

use super::{
    FuseServer,
    reply::{file_attr, time},
};
use crate::{
    crash_point::DiskOperation,
    disk::{change::FileChange, disk_state::DiskState, overlay, volume::Volume},
};

/// The attributes that one request sets.
#[derive(Clone, Copy)]
pub(super) struct NewAttributes {
    pub(super) mode: Option<u32>,
    pub(super) uid: Option<u32>,
    pub(super) gid: Option<u32>,
    pub(super) size: Option<u64>,
    pub(super) accessed: Option<TimeOrNow>,
    pub(super) modified: Option<TimeOrNow>,
}

impl FuseServer {
    pub(super) fn set_attributes(
        &self,
        request: &Request,
        number: INodeNo,
        new: NewAttributes,
    ) -> Result<FileAttr, Errno> {
        let set = || {
            let mut state = self.state()?;
            if let Some(size) = new.size {
                state.write()?;
                state.volume.change(number.0, FileChange::Resize(size))?;
            }

            let now = state.now();
            let inode = state.volume.inode_mut(number.0)?;
            let attributes = &mut inode.attributes;
            attributes.changed = now;
            if let Some(mode) = new.mode {
                attributes.mode = u16::try_from(mode & 0o7777).expect("twelve bits");
            }
            attributes.uid = new.uid.unwrap_or(attributes.uid);
            attributes.gid = new.gid.unwrap_or(attributes.gid);

            if new.size.is_some() {
                attributes.modified = now;
            }
            let time = |given| time(given, now);
            attributes.accessed = new.accessed.map_or(attributes.accessed, time);
            attributes.modified = new.modified.map_or(attributes.modified, time);
            Ok(file_attr(number.0, inode))
        };

        // Only a change of the size has crash points. The other attributes are durable immediately.
        match new.size {
            Some(_) => self.change(request, DiskOperation::Truncate, (number, None), set),
            None => set(),
        }
    }

    /// Adds the entry `name` for the existing inode `number`.
    pub(super) fn link_entry(
        &self,
        request: &Request,
        number: INodeNo,
        parent: INodeNo,
        name: &OsStr,
    ) -> Result<FileAttr, Errno> {
        let make = |state: &mut DiskState| {
            state.make()?;
            let now = state.now();
            state.volume.link(number.0, parent.0, name, now)?;
            overlay::persist_copy_up(&mut state.volume, (parent.0, name))?;
            self.note_name(&state.volume, (parent.0, name));
            Ok(number.0)
        };
        let link = || self.enter(make);
        self.change(request, DiskOperation::Create, (parent, Some(name)), link)
    }

    /// Removes the entry `name` with `remove`, which is `unlink` or `rmdir`.
    pub(super) fn remove_entry(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        remove: fn(&mut Volume, u64, &OsStr, std::time::Duration) -> Result<(), Errno>,
    ) -> Result<(), Errno> {
        let remove = || {
            let mut state = self.state()?;
            let now = state.now();
            remove(&mut state.volume, parent.0, name, now)
        };
        self.change(request, DiskOperation::Unlink, (parent, Some(name)), remove)
    }

    /// Looks up the entry `name`.
    pub(super) fn find_entry(&self, parent: INodeNo, name: &OsStr) -> Result<FileAttr, Errno> {
        self.enter(|state| {
            self.note_name(&state.volume, (parent.0, name));
            state.volume.find(parent.0, name)
        })
    }

    /// Drops `times` of the kernel's references to the inode `number`.
    pub(super) fn forget_inode(&self, number: u64, times: u64) {
        // After a power loss, the lookup counts have already been reset.
        if let Ok(mut state) = self.state() {
            state.volume.forget(number, times);
            let is_known = state
                .volume
                .inode(number)
                .is_ok_and(|inode| inode.lookups > 0);
            if !is_known && let Some(points) = &self.points {
                points.forget(number);
            }
        }
    }
}
