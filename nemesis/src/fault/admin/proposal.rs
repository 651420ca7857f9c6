//! The `propose` fault, which sends one membership command to one node, and never repeats it.
//!
//! It is confirmed if the node accepts the command. Several can overlap, and healing any of them
//! restores the original members.

use std::{collections::BTreeSet, fmt, sync::Mutex, time::Instant};

use crate::{
    backend::{AdminCommand, AdminCommandKind},
    fault::{
        injection::{Abort, FaultResult, Injection},
        notation::{NotationError, one_node},
        parameters::{FaultParameters, InvalidFault},
    },
    node::Node,
    proof::{Confirmation, FaultEffect},
    sync::lock,
};

const FORM: &str = "propose n1: remove n2` or `propose n1: change n1 n2` or `propose n1: \
                    add-learner n2` or `propose n1: promote n2";

/// Held while a proposal is undone. Those that heal together would otherwise repeat each command.
static RESTORING: Mutex<()> = Mutex::new(());

/// A membership command that is sent once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proposal {
    /// The node that gets the command, whether or not it leads.
    pub recipient: Node,
    /// The command.
    pub command: AdminCommand,
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "propose {}: {}", self.recipient, self.command)
    }
}

impl FaultParameters for Proposal {
    fn read(_: &str, text: &str) -> Result<Self, NotationError> {
        let (recipient, command) = text.split_once(':').ok_or(NotationError::Form(FORM))?;
        let command = command.parse::<AdminCommand>().ok();
        let command = command.filter(|command| command.kind() == AdminCommandKind::Membership);
        Ok(Self {
            recipient: one_node(recipient, FORM)?,
            command: command.ok_or(NotationError::Form(FORM))?,
        })
    }

    fn named(&self) -> BTreeSet<Node> {
        use AdminCommand::{AddLearner, Change, Promote, Remove};
        let mut named = BTreeSet::from([self.recipient]);
        match &self.command {
            AddLearner(node) | Promote(node) | Remove(node) => named.extend([node]),
            Change(voters) => named.extend(voters),
            _ => {}
        }
        named
    }

    fn validate(&self, count: u16) -> Result<(), InvalidFault> {
        InvalidFault::no_op_unless(count > 1 && !self.named().contains(&Node(0)))
    }
}

impl Injection<'_> {
    pub(crate) fn propose(&mut self, _: &BTreeSet<Node>, fault: &Proposal) -> FaultResult {
        let Proposal { recipient, command } = fault;
        let admin = self.admin()?;
        self.injecting_at(&fault.named(), &format!("send `{command}` to {recipient}"));
        self.mark_active();
        let effect = match admin.order(*recipient, command) {
            Ok(()) => {
                let confirmation = Confirmation::Command {
                    command: command.to_string(),
                    nodes: vec![(*recipient, String::new())],
                };
                self.installed(&confirmation);
                FaultEffect::Installed(confirmation)
            }
            Err(error) if error.is_refusal() => FaultEffect::NoEffect(error.to_string()),
            Err(error) => FaultEffect::Indeterminate(error.to_string()),
        };
        self.await_healing();
        let start = Instant::now();
        let _turn = lock(&RESTORING);
        // A command of several parts may have been refused after the first.
        let restored = self.restore_members_from(start, admin, &|_| true);
        self.extend_window();
        restored.map_err(Abort::unhealed)?;
        Ok((effect, true))
    }
}
