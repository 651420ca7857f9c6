//! The `propose` fault, which sends one membership command to one node, and never repeats it.
//!
//! It is confirmed if the node accepts the command. Several can overlap, and healing any of them
//! restores the original members.

use std::{collections::BTreeSet, fmt, sync::Mutex, time::Instant};

use super::reconfigurer::Reconfigurer;
use crate::{
    backend::{AdminCommand, AdminCommandKind},
    fault::{
        injection::{Abort, FaultResult, Injection, Outcome, Pending},
        notation::{NotationError, one_node},
        parameters::{FaultParameters, InvalidFault},
    },
    node::Node,
    proof::{Confirmation, FaultEffect},
    sync::lock,
};

/// Usage examples for a parse error. The message adds the first and the last backtick.
const FORM: &str = "propose n1: remove n2` or `propose n1: change n1 n2` or `propose n1: \
                    add-learner n2` or `propose n1: promote n2";

/// The lock that a proposal holds while it restores the original members. Without it, proposals
/// that heal at the same time would each send the same commands.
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
        // A single node has no membership to change, and nodes are numbered from 1.
        InvalidFault::no_op_unless(count > 1 && !self.named().contains(&Node(0)))
    }
}

/// Sends the command once, and restores the original members after the fault's duration.
pub(crate) fn inject(pending: Injection<'_, Pending>, fault: &Proposal) -> FaultResult {
    let context = pending.context;
    let Proposal { recipient, command } = fault;
    let admin = context.admin()?;

    let action = format!("send `{command}` to {recipient}");
    let mut active = pending.announce(&fault.named(), &action).activate();
    let effect = match admin.order(*recipient, command) {
        Ok(()) => FaultEffect::Installed(Confirmation::Command {
            command: command.to_string(),
            nodes: vec![(*recipient, String::new())],
        }),
        Err(error) if error.is_refusal() => FaultEffect::NoEffect(error.to_string()),
        Err(error) => FaultEffect::Indeterminate(error.to_string()),
    };
    active.confirm_if_installed(&effect);

    let mut healing = active.await_healing();

    // The timeout for restoring starts here, so that it includes the wait for the lock.
    let start = Instant::now();
    let _restoring = lock(&RESTORING);

    // A target may execute the command in several parts, and reject it after the first. Whatever
    // the response was, any node may thus have a change in its log that it does not report yet.
    let may_hide_change = |_: Node| true;
    let restored = Reconfigurer::new(context, admin).restore_since(start, &may_hide_change);

    // The members may differ until they are restored, so the fault counts as active until now.
    healing.extend_window();
    restored.map_err(Abort::unhealed)?;
    Ok(Outcome::healed(effect))
}
