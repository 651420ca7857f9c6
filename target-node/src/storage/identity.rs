//! The identity file, which records the cluster and node that own a data directory.
//!
//! A node that ran on another node's data could vote twice in a term or lose entries that it had
//! acknowledged. The file also stores the initial voters, so that restarting with different flags
//! cannot change the configuration before the log contains one.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use super::vfs::Vfs;
use super::{StorageError, sync_dir};
use crate::raft::NodeId;

const NAME: &str = "identity";

/// The cluster name, node ID and initial voters of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) cluster: String,
    pub(crate) node: NodeId,
    /// The voters until the log contains a configuration. Empty for a node that joins an existing
    /// cluster.
    pub(crate) founders: BTreeSet<NodeId>,
}

impl Identity {
    /// Returns a nonzero ID derived from the cluster name and node ID. Every log segment and
    /// snapshot contains it, so that a file copied from another node is detected.
    pub(crate) fn owner(&self) -> u64 {
        let hash = crc32fast::hash(self.cluster.as_bytes());
        (u64::from(hash) << 32) ^ self.node.wrapping_add(1)
    }

    /// Reads the identity file in `dir`. Returns `None` if the file does not exist.
    pub(super) fn read(files: &dyn Vfs, dir: &Path) -> Result<Option<Self>, StorageError> {
        let path = dir.join(NAME);
        let bytes = match files.read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(StorageError::io("read", &path)(error)),
        };
        let identity = str::from_utf8(&bytes).ok().and_then(Self::parse);
        let corrupt = || {
            StorageError::corrupt(
                &path,
                0,
                "the identity file is malformed or fails its checksum",
            )
        };
        identity.map(Some).ok_or_else(corrupt)
    }

    /// Returns the identity stored in `dir`, or `None` if the directory is unclaimed. Fails if the
    /// directory belongs to another node, or has no identity and contains unrelated files.
    pub(super) fn find(&self, files: &dyn Vfs, dir: &Path) -> Result<Option<Self>, StorageError> {
        let foreign = |reason| {
            let path = dir.to_owned();
            Err(StorageError::Foreign { path, reason })
        };
        match Self::read(files, dir)? {
            Some(found) if (&found.cluster, found.node) == (&self.cluster, self.node) => {
                Ok(Some(found))
            }
            Some(Self { cluster, node, .. }) => foreign(format!(
                "belongs to node {node} of cluster {cluster:?}, not to node {} of cluster {:?}",
                self.node, self.cluster
            )),
            None => match find_unrelated_file(files, dir)? {
                Some(name) => foreign(format!(
                    "has no identity file, but contains the unrelated file {name:?}"
                )),
                None => Ok(None),
            },
        }
    }

    /// Writes this identity to `dir` atomically. The caller must create the log first, so that an
    /// identity without a log always indicates a lost log and never an interrupted first startup.
    pub(super) fn claim(&self, files: &dyn Vfs, dir: &Path) -> Result<(), StorageError> {
        let path = dir.join(NAME);
        let temporary = dir.join("identity.tmp");
        let write = || {
            let file = files.create(&temporary)?;
            file.write_at(self.text().as_bytes(), 0)?;
            file.sync_all()?;
            files.rename(&temporary, &path)
        };
        write().map_err(StorageError::io("write", &path))?;
        sync_dir(files, dir)
    }

    fn text(&self) -> String {
        let founders: Vec<String> = self.founders.iter().map(NodeId::to_string).collect();
        let body = format!(
            "target-node data, format 2\ncluster {}\nnode {}\nvoters {}\n",
            self.cluster,
            self.node,
            founders.join(",")
        );
        format!("{body}check {:08x}\n", crc32fast::hash(body.as_bytes()))
    }

    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines().skip(1);
        let cluster = lines.next()?.strip_prefix("cluster ")?.to_owned();
        let node = lines.next()?.strip_prefix("node ")?.parse().ok()?;
        let founders = lines.next()?.strip_prefix("voters ")?;
        let founders = founders.split(',').filter(|id| !id.is_empty());
        let founders = founders.map(|id| id.parse().ok()).collect::<Option<_>>()?;
        let identity = Self {
            cluster,
            node,
            founders,
        };
        (identity.text() == text).then_some(identity)
    }
}

/// Returns the name of a file in `dir` that a node would not have created before its identity file.
fn find_unrelated_file(files: &dyn Vfs, dir: &Path) -> Result<Option<String>, StorageError> {
    let names = files.list(dir).map_err(StorageError::io("list", dir))?;
    let is_expected = |name: &String| matches!(&**name, "lock" | "identity.tmp" | "wal" | "snap");
    Ok(names.into_iter().find(|name| !is_expected(name)))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::super::vfs::Direct;
    use super::*;

    fn node(node: NodeId) -> Identity {
        Identity {
            cluster: "demo".to_owned(),
            node,
            founders: [1, 2, 10].into(),
        }
    }

    #[test]
    fn directory_belongs_to_the_node_that_claims_it() {
        let (dir, files) = (tempfile::tempdir().unwrap(), Direct::default());
        let find = |identity: Identity| identity.find(&files, dir.path());
        assert_eq!(find(node(1)).unwrap(), None);
        fs::write(dir.path().join("thesis.tex"), "").unwrap();
        let error = find(node(1)).unwrap_err();
        assert!(matches!(error, StorageError::Foreign { .. }), "{error}");
        assert!(error.to_string().contains("thesis.tex"), "{error}");

        node(1).claim(&files, dir.path()).unwrap();
        assert_eq!(find(node(1)).unwrap(), Some(node(1)));
        let error = find(node(2)).unwrap_err();
        assert!(matches!(error, StorageError::Foreign { .. }), "{error}");

        // The stored initial voters override later flags.
        let joiner = Identity {
            founders: BTreeSet::new(),
            ..node(1)
        };
        assert_eq!(find(joiner.clone()).unwrap(), Some(node(1)));
        assert_eq!(Identity::parse(&joiner.text()), Some(joiner));
    }

    #[test]
    fn any_changed_byte_is_reported_as_corruption() {
        let dir = tempfile::tempdir().unwrap();
        node(1).claim(&Direct::default(), dir.path()).unwrap();
        let path = dir.path().join(NAME);
        let good = fs::read(&path).unwrap();
        for offset in 0..good.len() {
            let mut bad = good.clone();
            bad[offset] ^= 0x80;
            fs::write(&path, &bad).unwrap();
            let error = node(1).find(&Direct::default(), dir.path()).unwrap_err();
            assert!(
                matches!(error, StorageError::Corrupt { .. }),
                "byte {offset}: {error}"
            );
        }
    }
}
