//! The values of placeholders: predefined ones such as `{ip}` and `{data}`, lists, and options.

use super::super::template;
use super::Description;
use crate::target::NodeSpec;
use std::collections::BTreeMap;
use std::path::Path;

impl Description {
    /// Returns the value of the placeholder `name` for `node`. `dir` is the directory with the
    /// target's own files.
    pub(in crate::target::system) fn placeholder_value(
        &self,
        options: &BTreeMap<String, String>,
        node: &NodeSpec<'_>,
        dir: &Path,
        name: &str,
    ) -> String {
        let ip = node.addresses[usize::from(node.id) - 1];
        let home = node.data_dir.parent().unwrap_or(node.data_dir);
        let port = self.port;
        match name {
            "id" => node.id.to_string(),
            "ip" => ip.to_string(),
            "port" => port.to_string(),
            "node" => format!("{ip}:{port}"),
            "data" => node.data_dir.display().to_string(),
            "home" => home.display().to_string(),
            "dir" => dir.display().to_string(),
            "cluster" => node.cluster.to_owned(),
            "count" => node.addresses.len().to_string(),
            "seed" => node.seed.to_string(),
            "flags" => node.flags.join(" "),
            name => match (self.lists.get(name), options.get(name)) {
                (Some(list), _) => {
                    let (each, join) = list.parts();
                    let entries = (1..).zip(node.addresses).map(|(id, _)| {
                        let other = NodeSpec { id, ..*node };
                        template::fill(each, |name| {
                            self.placeholder_value(options, &other, dir, name)
                        })
                    });
                    entries.collect::<Vec<_>>().join(join)
                }
                (None, option) => option.cloned().unwrap_or_default(),
            },
        }
    }
}
