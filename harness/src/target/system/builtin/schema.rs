//! The gRPC methods that a `.proto` file declares.

use super::table::Requests;
use prost_reflect::{DescriptorPool, MethodDescriptor};
use protox::file::{ChainFileResolver, File, FileResolver, GoogleFileResolver};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// A compiled `.proto` file and its imports.
pub(super) struct Schema(DescriptorPool);

impl Schema {
    /// Compiles the files that `requests` has embedded.
    pub(super) fn of(requests: &Requests) -> Result<Self, String> {
        let proto = Path::new(requests.proto.as_deref().unwrap_or_default());
        let compiler = compile(&name_of(proto), Embedded(requests.sources.clone()))?;
        Ok(Schema(compiler.descriptor_pool()))
    }

    /// Finds the unary method `name`. Its package and its service may be left out if the rest is
    /// unambiguous.
    pub(super) fn method(&self, name: &str) -> Result<MethodDescriptor, String> {
        let dotted = format!(".{}", name.trim_start_matches('/').replace('/', "."));
        let mut all = Vec::new();
        for service in self.0.services() {
            all.extend(service.methods());
        }
        let is_meant =
            |method: &&MethodDescriptor| format!(".{}", method.full_name()).ends_with(&dotted);
        let meant = Vec::from_iter(all.iter().filter(is_meant));

        let list = |methods: &[&MethodDescriptor]| {
            Vec::from_iter(methods.iter().copied().map(path_of)).join(", ")
        };
        match meant.as_slice() {
            [method] if method.is_client_streaming() || method.is_server_streaming() => Err(
                format!("{name} is a streaming method; use a unary one, or a client program"),
            ),
            [method] => Ok((*method).clone()),
            [] if all.is_empty() => Err("the .proto file declares no service".to_owned()),
            [] => Err(format!(
                "the .proto file has no method {name:?}; its methods are {}",
                list(&Vec::from_iter(&all))
            )),
            several => Err(format!(
                "the method {name:?} is ambiguous; write one of {}",
                list(several)
            )),
        }
    }
}

/// Returns `package.Service/Method`.
pub(super) fn path_of(method: &MethodDescriptor) -> String {
    format!("{}/{}", method.parent_service().full_name(), method.name())
}

/// Reads the `.proto` file of `requests` and its imports into the table, so that a plan has them.
/// An import is looked up in the file's directory and in each one above it.
///
/// # Errors
/// If a file is missing or invalid.
pub(crate) fn embed_sources(requests: &mut Requests, directory: &Path) -> Result<(), String> {
    let Some(proto) = &requests.proto else {
        return Ok(());
    };
    let path = directory.join(proto);
    if !path.is_file() {
        return Err(format!(
            "{} is not a file; give the path relative to the target.toml",
            path.display()
        ));
    }

    let directories = Vec::from_iter(path.ancestors().skip(1).map(Path::to_owned));
    let compiler = compile(&name_of(&path), OnDisk(directories))?;

    requests.sources.clear();
    for file in compiler.files() {
        // The well-known types of Google come with the compiler, and have no path.
        let Some(path) = file.path() else { continue };
        let unreadable = |error| format!("cannot read {}: {error}", path.display());
        let text = std::fs::read_to_string(path).map_err(unreadable)?;
        requests.sources.insert(file.name().to_owned(), text);
    }
    Ok(())
}

/// Returns the name under which the compiler knows the file that the user named.
fn name_of(proto: &Path) -> String {
    proto.file_name().unwrap_or_default().display().to_string()
}

fn compile(name: &str, files: impl FileResolver + 'static) -> Result<protox::Compiler, String> {
    let mut resolver = ChainFileResolver::new();
    resolver.add(GoogleFileResolver::new());
    resolver.add(files);

    let mut compiler = protox::Compiler::with_file_resolver(resolver);
    compiler.include_imports(true);
    // Only the debug format of an error has its file, line and column.
    match compiler.open_file(name) {
        Ok(_) => Ok(compiler),
        Err(error) if error.is_file_not_found() => Err(format!(
            "{error:?}; put the imported file below the directory of {name}, or below one above it"
        )),
        Err(error) => Err(format!("{error:?}")),
    }
}

/// Finds files in the first of these directories that has them.
struct OnDisk(Vec<PathBuf>);

impl FileResolver for OnDisk {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        let mut paths = self.0.iter().map(|directory| directory.join(name));
        match paths.find(|path| path.is_file()) {
            Some(path) => File::open(name, &path),
            None => Err(protox::Error::file_not_found(name)),
        }
    }
}

/// Finds files among these texts, by name.
struct Embedded(BTreeMap<String, String>);

impl FileResolver for Embedded {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        match self.0.get(name) {
            Some(source) => File::from_source(name, source),
            None => Err(protox::Error::file_not_found(name)),
        }
    }
}
