//! Builds images from the programs of this machine, without an engine or a registry.

use crate::{Array, Finish, prerequisite};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use tar::{EntryType, Header};

/// The user and group `app` of the base layer.
pub(crate) const APP: u64 = 999;

/// Returns the path of `program` on this machine.
pub(crate) fn installed(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap();
    let mut candidates = std::env::split_paths(&path).map(|it| it.join(program));
    candidates.find(|it| it.is_file())
}

pub(crate) fn digest(bytes: &[u8]) -> String {
    let digits = hmac_sha256::Hash::hash(bytes).map(|byte| format!("{byte:02x}"));
    format!("sha256:{}", digits.concat())
}

/// A tar file under construction. It writes names as given, even those that are unsafe.
#[derive(Clone, Default)]
pub(crate) struct Layer(pub(crate) Vec<u8>);

impl Layer {
    /// Returns a layer with a shell, a few utilities and the user `app`.
    pub(crate) fn base() -> Self {
        let layer = Layer::default().programs(&["sh", "cat", "id", "sleep", "mkdir", "sync"]);
        let users = "root:x:0:0::/:/bin/sh\napp:x:999:999::/app:/bin/sh\n";
        let layer = layer.file("etc/passwd", users);
        let layer = layer.file("etc/group", "root:x:0:\napp:x:999:\n");
        layer.entry(EntryType::Directory, ("tmp", ""), (0o1777, 0), b"")
    }

    /// Adds `programs` to `/bin`, with the libraries that they need.
    pub(crate) fn programs(mut self, programs: &[&str]) -> Self {
        let mut libraries = BTreeSet::new();
        for program in programs {
            let path = installed(program).expect(program);
            self = self.file(&format!("bin/{program}"), fs::read(&path).unwrap());
            let listing = Command::new("ldd").arg(path).finish().stdout;
            let listing = String::from_utf8(listing).unwrap();
            let paths = listing.split_whitespace().filter(|it| it.starts_with('/'));
            libraries.extend(paths.map(str::to_owned));
        }
        let add = |layer: Self, path: &String| layer.file(&path[1..], fs::read(path).unwrap());
        libraries.iter().fold(self, add)
    }

    /// Adds an executable file.
    pub(crate) fn file(self, name: &str, contents: impl AsRef<[u8]>) -> Self {
        self.entry(
            EntryType::Regular,
            (name, ""),
            (0o755, 0),
            contents.as_ref(),
        )
    }

    pub(crate) fn script(self, name: &str, text: &str) -> Self {
        self.file(name, format!("#!/bin/sh\n{text}\n"))
    }

    /// Adds a directory that only `app` can use.
    pub(crate) fn directory(self, name: &str) -> Self {
        self.entry(EntryType::Directory, (name, ""), (0o700, APP), b"")
    }

    pub(crate) fn link(self, kind: EntryType, name: &str, target: &str) -> Self {
        self.entry(kind, (name, target), (0o777, 0), b"")
    }

    pub(crate) fn entry(
        mut self,
        kind: EntryType,
        (name, target): (&str, &str),
        (mode, owner): (u32, u64),
        contents: &[u8],
    ) -> Self {
        let mut header = Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.as_old_mut().linkname[..target.len()].copy_from_slice(target.as_bytes());
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_uid(owner);
        header.set_gid(owner);
        header.set_size(contents.len() as u64);
        header.set_cksum();
        self.0.extend_from_slice(header.as_bytes());
        self.0.extend_from_slice(contents);
        self.0
            .extend_from_slice(&[0; 512][..contents.len().wrapping_neg() % 512]);
        self
    }

    pub(crate) fn finish(&self) -> Vec<u8> {
        [&self.0[..], &[0; 1024]].concat()
    }
}

/// An image's configuration document and its uncompressed layers.
pub(crate) struct Image {
    pub(crate) document: Value,
    pub(crate) layers: Vec<Vec<u8>>,
}

impl Image {
    pub(crate) fn new(config: &Value, layers: &[Layer]) -> Self {
        let layers = Vec::from_iter(layers.iter().map(Layer::finish));
        let architecture = match std::env::consts::ARCH {
            "x86_64" => "amd64",
            _ => "arm64",
        };
        let digests = Vec::from_iter(layers.iter().map(|it| digest(it)));
        let document = json!({
            "os": "linux", "architecture": architecture, "config": config,
            "rootfs": {"type": "layers", "diff_ids": digests},
        });
        Image { document, layers }
    }

    /// Returns an image of this machine's etcd.
    pub(crate) fn etcd() -> Self {
        if installed("etcd").is_none() || installed("etcdctl").is_none() {
            prerequisite::missing("etcd", "apt install etcd-server etcd-client");
        }
        let config = json!({
            "User": "app", "Entrypoint": ["/entrypoint"], "Cmd": ["etcd"],
            "Env": ["PATH=/bin", "ETCD_DATA_DIR=/var/lib/etcd"],
            "Volumes": {"/var/lib/etcd": {}}, "ExposedPorts": {"2379/tcp": {}, "2380/tcp": {}},
        });
        let etcd = Layer::default().programs(&["etcd", "etcdctl"]);
        let etcd = etcd
            .directory("var/lib/etcd")
            .script("entrypoint", "exec \"$@\"");
        Image::new(&config, &[Layer::base(), etcd])
    }

    pub(crate) fn digest(&self) -> String {
        digest(self.document.to_string().as_bytes())
    }

    /// Writes the archive that `docker save` would write.
    pub(crate) fn save(&self, path: &Path) {
        let config = format!("{}.json", &self.digest()[7..]);
        let count = self.document["rootfs"]["diff_ids"].items().len();
        let names = Vec::from_iter((0..count).map(|index| format!("{index}/layer.tar")));
        let manifest = json!([{"Config": config, "RepoTags": ["test:1"], "Layers": names}]);
        let mut archive = Layer::default().file(&config, self.document.to_string());
        for (name, layer) in names.iter().zip(&self.layers) {
            archive = archive.file(name, layer);
        }
        let archive = archive.file("manifest.json", manifest.to_string());
        fs::write(path, archive.finish()).unwrap();
    }

    /// Writes an OCI layout in which the image has the tag `latest`. The layers after the first are
    /// compressed with gzip and zstd in turn.
    pub(crate) fn lay_out(&self, path: &Path) {
        fs::create_dir_all(path.join("blobs/sha256")).unwrap();
        let blob = |kind: &str, bytes: &[u8]| {
            let (digest, kind) = (digest(bytes), format!("application/vnd.oci.image.{kind}"));
            fs::write(path.join("blobs/sha256").join(&digest[7..]), bytes).unwrap();
            json!({"mediaType": kind, "digest": digest, "size": bytes.len()})
        };
        let layers = self
            .layers
            .iter()
            .enumerate()
            .map(|(index, layer)| match index {
                0 => blob("layer.v1.tar", layer),
                _ if index % 2 == 1 => {
                    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
                    encoder.write_all(layer).unwrap();
                    blob("layer.v1.tar+gzip", &encoder.finish().unwrap())
                }
                _ => {
                    let level = ruzstd::encoding::CompressionLevel::Fastest;
                    let frame = |part| ruzstd::encoding::compress_to_vec(part, level);
                    let frames = Vec::from_iter(layer.chunks(1000).map(frame));
                    blob("layer.v1.tar+zstd", &frames.concat())
                }
            });
        let config = blob("config.v1+json", self.document.to_string().as_bytes());
        let layers = Vec::from_iter(layers);
        let manifest = json!({"schemaVersion": 2, "config": config, "layers": layers});
        let mut manifest = blob("manifest.v1+json", manifest.to_string().as_bytes());
        manifest["annotations"] = json!({"org.opencontainers.image.ref.name": "latest"});
        let index = json!({"schemaVersion": 2, "manifests": [manifest]});
        fs::write(path.join("index.json"), index.to_string()).unwrap();
        fs::write(path.join("oci-layout"), r#"{"imageLayoutVersion":"1.0.0"}"#).unwrap();
    }
}
