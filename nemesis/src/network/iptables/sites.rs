//! Installs and removes a fault in parallel at its *sites*, the namespaces that it affects. If the
//! installation fails at one site, it is rolled back at the others.
//!
//! At each site, a fault has iptables *rules*, and may have tc *queues* that delay or limit
//! packets. The *base chains* are the permanent chains that jump to the rules of every fault.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Iptables,
    installed::{InstalledFault, QueueChange, QueueChanges},
    queues,
    removal::{Removal, Removed},
    rules::{self, RuleCount},
};
use crate::{
    network::{Namespace, Network as _, NetworkError},
    node::Endpoint,
    sync::in_parallel,
    text::joined,
};

impl Iptables {
    fn namespace_of(&self, end: Endpoint) -> &Namespace {
        match end {
            Endpoint::Clients => &self.veth.clients,
            Endpoint::Node(node) => self.namespace(node),
        }
    }

    /// Runs `work` for each of `sites` in parallel.
    pub(super) fn at_each<T, F>(&self, sites: &BTreeSet<Endpoint>, work: F) -> BTreeMap<Endpoint, T>
    where
        T: Send,
        F: Fn(&Namespace, Endpoint) -> T + Sync,
    {
        in_parallel(sites, |site| work(self.namespace_of(site), site))
    }

    /// Returns the counters of all rules of `fault`, including rules that were already removed.
    pub(super) fn counts(&self, fault: &InstalledFault) -> Result<Vec<RuleCount>, NetworkError> {
        let id = fault.id;
        let mut all = fault.counted.clone();
        for (site, saved) in self.at_each(&fault.sites, |namespace, _| self.tools.save(namespace)) {
            let counts = rules::counts(&saved?, id).ok_or(NetworkError::Gone { of: site, id })?;
            all.extend(counts);
        }
        Ok(all)
    }

    /// Removes the chains of `fault` and verifies the removal. Afterward, `fault.sites` holds the
    /// sites that failed. Rules that another process deleted count as removed, but their site is
    /// added to `fault.disturbed`, because the fault's counters are incomplete there.
    ///
    /// Also returns the sites whose base chains were damaged and have been repaired.
    pub(super) fn remove_rules(
        &self,
        fault: &mut InstalledFault,
        queues: &QueueChanges,
    ) -> (BTreeSet<Endpoint>, Result<(), NetworkError>) {
        let removed = self.at_each(&fault.sites, |namespace, site| {
            self.remove_at(namespace, site, fault.id, &fault.removal(site, queues))
        });
        let mut repaired_sites = BTreeSet::new();
        let mut last_error = None;
        for (site, removed) in removed {
            match removed {
                Ok(removed) => {
                    fault.sites.remove(&site);
                    fault.counted.extend(removed.counts);
                    if !removed.was_intact {
                        fault.disturbed.insert(site);
                    }
                    if removed.repair.is_some() {
                        repaired_sites.insert(site);
                    }
                }
                Err(error) => last_error = Some(error),
            }
        }
        (repaired_sites, last_error.map_or(Ok(()), Err))
    }

    /// Removes the fault at one site, normally with a single command.
    fn remove_at(
        &self,
        namespace: &Namespace,
        site: Endpoint,
        id: u64,
        removal: &Removal,
    ) -> Result<Removed, NetworkError> {
        let run = |removal: &Removal| {
            let output = self.tools.remove(namespace, &removal.batch())?;
            let removed = removal.read(&output);
            removed.ok_or_else(|| self.tools.parse_error(&output))
        };

        let removed = run(removal).or_else(|error| {
            // The batch fails if another process has deleted some of the rules. Retry without them.
            let remaining = self
                .tools
                .save(namespace)
                .map(|saved| removal.remaining(&saved));
            match remaining {
                Ok(remaining) if remaining != *removal => Ok(Removed {
                    was_intact: false,
                    ..run(&remaining)?
                }),
                _ => Err(error),
            }
        })?;

        if !removed.is_removed {
            return Err(NetworkError::Stays { of: site, id });
        }
        if let Some(repair) = &removed.repair {
            self.tools.restore(namespace, repair)?;
        }
        Ok(removed)
    }

    /// Installs `fault` at its sites, queues first, so that no packet is sent to a missing queue.
    /// If any site fails, rolls back all sites. If the rollback also fails, returns
    /// [`NetworkError::Half`], and `fault.sites` holds the sites that still have rules.
    pub(super) fn install(
        &self,
        fault: &mut InstalledFault,
        queues: &QueueChanges,
    ) -> Result<(), NetworkError> {
        let (queue_sites, created) = self.add_queues(queues);
        let (sites, added) = match created {
            Ok(()) => self.add_rules(fault, queues),
            Err(error) => (BTreeSet::new(), Err(error)),
        };
        fault.sites = sites;
        let Err(error) = added else {
            return Ok(());
        };

        // Roll back a copy, so that its counters and disturbances do not affect a later heal.
        let mut remaining = fault.clone();
        let (_, removed) = self.remove_rules(&mut remaining, queues);
        fault.sites = remaining.sites;
        let (rollback_error, still_active_at) = match removed {
            Err(why) => (why, &fault.sites),
            Ok(()) => match self.remove_queues(fault.id, &queue_sites, queues) {
                Err(why) => (why, &queue_sites),
                Ok(()) => return Err(error),
            },
        };

        Err(NetworkError::Half {
            id: fault.id,
            at: joined(still_active_at, ", "),
            error: Box::new(error),
            why: Box::new(rollback_error),
        })
    }

    /// Adds the rules of `fault`. Returns the sites that have them, and the last error, if any.
    fn add_rules(
        &self,
        fault: &InstalledFault,
        queues: &QueueChanges,
    ) -> (BTreeSet<Endpoint>, Result<(), NetworkError>) {
        let done = self.at_each(&fault.sites, |namespace, site| {
            let added = self.tools.restore(namespace, &fault.rules(site, queues));
            let is_installed = match added {
                Ok(()) => true,
                Err(NetworkError::NotStarted { .. }) => false,
                // The batch may have been committed before the command failed. If that cannot be
                // determined, assume that it was.
                Err(_) => {
                    let saved = self.tools.save(namespace);
                    saved.map_or(true, |saved| rules::counts(&saved, fault.id).is_some())
                }
            };
            (is_installed, added)
        });
        let installed = done.iter().filter(|(_, (is_installed, _))| *is_installed);
        let installed = installed.map(|(site, _)| *site).collect();
        let mut errors = done.into_values().filter_map(|(_, added)| added.err());
        (installed, errors.next_back().map_or(Ok(()), Err))
    }

    /// Creates the queues of a fault. Returns the sites that may have some of them, and the first
    /// error, if any.
    fn add_queues(&self, queues: &QueueChanges) -> (BTreeSet<Endpoint>, Result<(), NetworkError>) {
        let mut sites = queues.keys().copied().collect();
        let created = self.at_each(&sites, |namespace, site| {
            let QueueChange { without, with } = &queues[&site];
            let created = self.tools.tc(namespace, &queues::prepare(without, with));
            created.map(drop)
        });
        // Only a command that never started is certain to have created nothing.
        sites.retain(|site| !matches!(created[site], Err(NetworkError::NotStarted { .. })));
        (sites, created.into_values().collect())
    }

    /// Reverts the queues at `sites` to their state without fault `id`, and verifies the result.
    pub(super) fn remove_queues(
        &self,
        id: u64,
        sites: &BTreeSet<Endpoint>,
        queues: &QueueChanges,
    ) -> Result<(), NetworkError> {
        let done = self.at_each(sites, |namespace, site| {
            let QueueChange { without, with } = &queues[&site];
            if with.is_empty() && without.is_empty() {
                return Ok(());
            }

            let commands = queues::prepare(with, without) + &queues::clear(with, without);
            let show_command = queues::show_command();
            // `error` is returned only if the listing shows that the queues are still wrong.
            let (shown, error) = match self
                .tools
                .tc(namespace, &format!("{commands}{show_command}"))
            {
                Ok(shown) => (shown, NetworkError::Stays { of: site, id }),
                // An earlier attempt may have removed some queues. Remove the rest, and let the
                // listing decide.
                Err(error) => (
                    self.tools.tc_force(namespace, &commands, &show_command)?,
                    error,
                ),
            };

            queues::matches_listing(without, &shown)
                .then_some(())
                .ok_or(error)
        });
        done.into_values().collect()
    }
}
