//! Queries on a role, which is one kind of node in a `target.toml`: the defaults of its keys, and
//! its templates, which are the values that may contain placeholders such as `{ip}`.

use super::keys::Role;
use super::values::{Available, KeyedArgs, LineOrWords, Rule};
use ordeal_nemesis::internal::Availability;

/// The number of nodes of a role without a `count`.
const DEFAULT_COUNT: u8 = 3;

/// The values of a role that may contain placeholders, apart from `env` and `config`.
pub(super) struct RoleTemplates<'a> {
    /// The commands, each of which must start with an executable.
    pub(super) commands: Vec<KeyedArgs<'a>>,
    /// The arguments that are added to a command.
    pub(super) flags: Vec<KeyedArgs<'a>>,
    /// The settings of the role's container, or else its working directory.
    pub(super) container: Vec<KeyedArgs<'a>>,
}

impl Role {
    pub(crate) fn serves_clients(&self) -> bool {
        self.serves_clients.unwrap_or(true)
    }

    pub(super) fn count(&self) -> u16 {
        self.count.unwrap_or(DEFAULT_COUNT).into()
    }

    /// Returns how many of the role's nodes the cluster needs in order to serve. A job needs none.
    pub(super) fn availability(&self) -> Availability {
        match self.available {
            None if self.one_shot => Availability::AtLeast(0),
            None | Some(Available::Rule(Rule::Majority)) => Availability::Majority,
            Some(Available::Rule(Rule::Any)) => Availability::AtLeast(1),
            Some(Available::Rule(Rule::All)) => Availability::All,
            Some(Available::Count(count)) => Availability::AtLeast(count.into()),
        }
    }

    /// Returns true if the client reports whether a node of this role is the leader.
    pub(crate) fn reports_leader(&self) -> bool {
        self.reports_leader == Some(true)
    }

    /// Returns true if the role's nodes are declared to report protocol events.
    pub(crate) fn reports_events(&self) -> bool {
        self.protocol_events == Some(true)
    }

    /// Returns the keys that the role sets.
    pub(super) fn keys(&self) -> impl Iterator<Item = String> + use<> {
        let mut table = toml::Table::try_from(self).unwrap_or_default();
        table.retain(|_, value| value.as_array().is_none_or(|list| !list.is_empty()));
        table.into_iter().map(|(key, _)| key)
    }

    /// Returns the name of the role's group, which defaults to its own.
    pub(super) fn group_name(&self) -> &str {
        self.group.as_ref().unwrap_or(&self.name)
    }

    /// Returns the role's templates. `sidecars_key` is the name that the file uses for the table
    /// of sidecars.
    pub(super) fn templates<'a>(&'a self, sidecars_key: &str) -> RoleTemplates<'a> {
        // This pattern has no `..`, so that a new key cannot escape validation unnoticed.
        #[rustfmt::skip]
        let Role {
            command, prepare, first_prepare, bootstrap, ready, recover, join, upgrade, sidecars,
            founder_flags, first_flags, joiner_flags, entrypoint, hostnames, mounts, after_start,
            image, workdir,
            // The description lists these tables entry by entry.
            env: _, config: _,
            // These keys have no placeholders.
            count: _, port: _, ports: _, serves_clients: _, after: _, available: _, group: _,
            reports_leader: _, has_status: _, protocol_events: _, volumes: _,
            volumes_from: _, scratch: _, one_shot: _, user: _, stop_signal: _, stop_codes: _,
            start_in_order: _, can_downgrade: _, files: _, unsupported_faults: _,
            // These fields are not keys.
            name: _, prefix,
        } = self;
        let keyed = |key: &str, args: &'a [String]| KeyedArgs {
            key: format!("{prefix}{key}"),
            args,
        };

        let mut commands = vec![keyed("command", command)];
        for (key, list) in [
            ("prepare", &prepare[..]),
            (
                "first_prepare",
                first_prepare.as_deref().unwrap_or_default(),
            ),
            ("bootstrap", &bootstrap[..]),
        ] {
            commands.extend(list.iter().map(|args| keyed(key, args)));
        }
        for (key, optional) in [
            ("ready", ready),
            ("recover", recover),
            ("join", join),
            ("upgrade", upgrade),
        ] {
            commands.extend(optional.as_ref().map(|args| keyed(key, args)));
        }
        // A shell line is not a template as it stands, so the description lists it separately.
        if let Some(LineOrWords::Words(args)) = after_start {
            commands.push(keyed("after_start", args));
        }
        for (name, sidecar) in sidecars {
            let key = format!("{sidecars_key}.{name}.command");
            commands.push(keyed(&key, &sidecar.command));
        }

        let flags = vec![
            keyed("founder_flags", founder_flags),
            keyed("first_flags", first_flags),
            keyed("joiner_flags", joiner_flags),
        ];

        let mut container = vec![
            keyed("entrypoint", entrypoint.as_deref().unwrap_or_default()),
            keyed("hostnames", hostnames),
        ];
        if image.is_none() {
            container.push(keyed("workdir", workdir.as_slice()));
        }
        for source in mounts.values() {
            container.push(keyed("mounts", std::slice::from_ref(source)));
        }

        RoleTemplates {
            commands,
            flags,
            container,
        }
    }
}
