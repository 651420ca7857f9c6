//! Items for the `ordeal` crate. They are not part of the stable API.
//!
//! The released `Fault`, `Schedule`, `Injector` and `FaultRecord` are exhaustive, so they cannot
//! express roles or declared faults. The types here extend them, and are stored in the same form.

pub use crate::{
    backend::declared::{CustomStep, DeclaredFaults},
    crash_point::{CrashPoint, DiskOperation, PointTrigger},
    disk::crash_points::CrashPoints,
    fault::{
        actions::{FaultAction, FaultKind},
        declared::{CustomFault, VersionChange},
        injection::{FaultDriver, FaultReport, FaultUpdate, election::takes_out_leader},
        model::{ClusterModel, CustomDeclaration, is_reserved},
        spec::{FaultSpec, ScheduledFault},
    },
    injector::{
        pacing::{PacedRun, Pacing},
        unhealed::may_change_members,
    },
    proof::confirmation::{Confirmation, FaultEffect},
    scenario::play::FaultRequest,
    schedule::fault_plan::FaultPlan,
    topology::{Availability, Role, Topology, majority, minority},
};
