//! One fault at its sites, the namespaces that it concerns: all at once, and where one fails, taken
//! back at the others.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Iptables,
    installed::{InstalledFault, QueueChange, QueueChanges, listed},
    queues,
    removal::{Removal, Removed},
    rules::{self, RuleCount},
};
use crate::{
    network::{Namespace, Network as _, NetworkError},
    node::Endpoint,
    sync::in_parallel,
};

impl Iptables {
    fn inside(&self, end: Endpoint) -> &Namespace {
        match end {
            Endpoint::Clients => &self.veth.clients,
            Endpoint::Node(node) => self.namespace(node),
        }
    }

    /// Does the same in several namespaces, all at once.
    pub(super) fn at_each<T, F>(&self, sites: &BTreeSet<Endpoint>, work: F) -> BTreeMap<Endpoint, T>
    where
        T: Send,
        F: Fn(&Namespace, Endpoint) -> T + Sync,
    {
        in_parallel(sites, |site| work(self.inside(site), site))
    }

    /// What a fault's rules have counted, wherever they are and were.
    pub(super) fn counts(&self, fault: &InstalledFault) -> Result<Vec<RuleCount>, NetworkError> {
        let (id, mut all) = (fault.id, fault.counted.clone());
        for (site, saved) in self.at_each(&fault.sites, |inside, _| self.tools.save(inside)) {
            let counts = rules::counts(&saved?, id).ok_or(NetworkError::Gone { of: site, id })?;
            all.extend(counts);
        }
        Ok(all)
    }

    /// Removes a fault's chains, and looks whether they are gone; of its sites, those remain where
    /// that failed. What somebody else has removed is gone too, and is noted.
    ///
    /// Returns where nothing led to the rules of any fault; that is mended.
    pub(super) fn remove_rules(
        &self,
        fault: &mut InstalledFault,
        queues: &QueueChanges,
    ) -> (BTreeSet<Endpoint>, Result<(), NetworkError>) {
        let removed = self.at_each(&fault.sites, |inside, site| {
            self.remove_at(inside, site, fault.id, &fault.removal(site, queues))
        });
        let (mut unhooked, mut trouble) = (BTreeSet::new(), None);
        for (site, removed) in removed {
            match removed {
                Ok(removed) => {
                    fault.sites.remove(&site);
                    fault.counted.extend(removed.counts);
                    if !removed.was_whole {
                        fault.disturbed.insert(site);
                    }
                    if removed.repair.is_some() {
                        unhooked.insert(site);
                    }
                }
                Err(error) => trouble = Some(error),
            }
        }
        (unhooked, trouble.map_or(Ok(()), Err))
    }

    /// One program does all of it in a namespace, while others do theirs.
    fn remove_at(
        &self,
        inside: &Namespace,
        site: Endpoint,
        id: u64,
        removal: &Removal,
    ) -> Result<Removed, NetworkError> {
        let run = |removal: &Removal| {
            let answer = self.tools.remove(inside, &removal.batch())?;
            let removed = removal.read(&answer);
            removed.ok_or_else(|| self.tools.unreadable(&answer))
        };
        let removed = run(removal).or_else(|error| {
            // Rules that somebody else has taken away are why nothing could be removed.
            let left = self
                .tools
                .save(inside)
                .map(|saved| removal.remaining(&saved));
            match left {
                Ok(left) if left != *removal => Ok(Removed {
                    was_whole: false,
                    ..run(&left)?
                }),
                _ => Err(error),
            }
        })?;
        if !removed.is_gone {
            return Err(NetworkError::Stays { of: site, id });
        }
        if let Some(repair) = &removed.repair {
            self.tools.restore(inside, repair)?;
        }
        Ok(removed)
    }

    /// Installs a fault at its sites: queues first, so that no packet is sent to one that is not
    /// there. Where that fails at one site, takes all of it back. Where that fails too, the error
    /// is [`NetworkError::Half`], and the fault's sites are those that still have rules of it.
    pub(super) fn install(
        &self,
        fault: &mut InstalledFault,
        queues: &QueueChanges,
    ) -> Result<(), NetworkError> {
        let (queued, made) = self.add_queues(queues);
        let (sites, added) = match made {
            Ok(()) => self.add_rules(fault, queues),
            Err(error) => (BTreeSet::new(), Err(error)),
        };
        fault.sites = sites;
        let Err(error) = added else {
            return Ok(());
        };
        // On a copy: what is noted of rules that are taken back is no part of a later heal.
        let mut left = fault.clone();
        let (_, removed) = self.remove_rules(&mut left, queues);
        fault.sites = left.sites;
        let (why, at) = match removed {
            Err(why) => (why, &fault.sites),
            Ok(()) => match self.remove_queues(fault.id, &queued, queues) {
                Err(why) => (why, &queued),
                Ok(()) => return Err(error),
            },
        };
        Err(NetworkError::Half {
            id: fault.id,
            at: listed(at),
            error: Box::new(error),
            why: Box::new(why),
        })
    }

    /// Adds a fault's rules. Returns where they are now, and whether that is everywhere.
    fn add_rules(
        &self,
        fault: &InstalledFault,
        queues: &QueueChanges,
    ) -> (BTreeSet<Endpoint>, Result<(), NetworkError>) {
        let done = self.at_each(&fault.sites, |inside, site| {
            let added = self.tools.restore(inside, &fault.rules(site, queues));
            let is_there = match added {
                Ok(()) => true,
                Err(NetworkError::NotStarted { .. }) => false,
                // The batch may have been taken before the program failed; where nobody can tell,
                // it counts as taken.
                Err(_) => {
                    let saved = self.tools.save(inside);
                    saved.map_or(true, |saved| rules::counts(&saved, fault.id).is_some())
                }
            };
            (is_there, added)
        });
        let there = done.iter().filter(|(_, (is_there, _))| *is_there);
        let there = there.map(|(site, _)| *site).collect();
        let mut errors = done.into_values().filter_map(|(_, added)| added.err());
        (there, errors.next_back().map_or(Ok(()), Err))
    }

    /// Makes a fault's queues. Returns where some of them may be now, and whether all are.
    fn add_queues(&self, queues: &QueueChanges) -> (BTreeSet<Endpoint>, Result<(), NetworkError>) {
        let mut sites = queues.keys().copied().collect();
        let made = self.at_each(&sites, |inside, site| {
            let QueueChange { without, with } = &queues[&site];
            let made = self.tools.tc(inside, &queues::prepare(without, with));
            made.map(drop)
        });
        sites.retain(|site| !matches!(made[site], Err(NetworkError::NotStarted { .. })));
        (sites, made.into_values().collect())
    }

    /// Makes the queues of these sites what they are without a fault, and looks whether they are.
    pub(super) fn remove_queues(
        &self,
        id: u64,
        sites: &BTreeSet<Endpoint>,
        queues: &QueueChanges,
    ) -> Result<(), NetworkError> {
        let done = self.at_each(sites, |inside, site| {
            let QueueChange { without, with } = &queues[&site];
            if with.is_empty() && without.is_empty() {
                return Ok(());
            }
            let commands = queues::prepare(with, without) + &queues::clear(with, without);
            let look = queues::look();
            let (shown, error) = match self.tools.tc(inside, &format!("{commands}{look}")) {
                Ok(shown) => (shown, NetworkError::Stays { of: site, id }),
                // Some of it may be gone since an attempt before: what remains goes, and the look
                // decides.
                Err(error) => (self.tools.tc_all(inside, &commands, &look)?, error),
            };
            queues::are(without, &shown).then_some(()).ok_or(error)
        });
        done.into_values().collect()
    }
}
