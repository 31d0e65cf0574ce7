//! Fencing and replication: the interface between an engine and its coordinator.
//!
//! A standalone engine does not need this module. An engine that is opened with a [`Coordinator`]
//! accepts appends only for the partitions that the coordinator has granted to it through the
//! [`Gate`]. The `palisade-sidecar` crate is such a coordinator, and you can write your own.
//!
//! To give a partition a new owner (Kafka's partition leader), a coordinator does the following:
//!
//! 1. It durably records a new term and its [`Descriptor`], which names the [`ReplicaSet`].
//! 2. It asks the replicas to [promise](Gate::promise) the term. They then reject lower epochs.
//! 3. It passes their replies to [`seal::decide`], which returns the [`LogPoint`] at which the new
//!    owner starts.
//! 4. It [grants](Gate::grant) the epoch to the new owner, and [renews](Gate::renew) that node's
//!    [`Lease`] periodically.
//!
//! A partition with a single replica needs only steps 1 and 4; [`Gate`] has an example. Replicas
//! connect to each other through the [`ReplicaPort`]. `docs/PROTOCOL.md` explains the protocol.

#[doc(inline)]
pub use crate::handles::{
    Coordinator, Gate, GateEvents, GateStatus, Lease, ListenError, ReplicaPort, RetentionGate,
};
#[doc(inline)]
pub use crate::partition::{
    GateEvent, Grant, GrantError, GrantOutcome, HeldTerm, PromiseError, PromiseRequest, Promised,
    Renewal, SelfElectError, UnknownLog,
};
#[doc(inline)]
pub use crate::replica::LinkError;
#[doc(inline)]
pub use palisade_engine_format::LogPoint;
#[doc(inline)]
pub use palisade_engine_format::descriptor::SEAL_SETS_MAX;
#[doc(inline)]
pub use palisade_engine_format::{Descriptor, Member, Policy, REPLICAS_MAX, ReplicaSet};
#[doc(inline)]
pub use palisade_engine_protocol::{CopyStatus, is_hello, seal};
#[doc(inline)]
pub use palisade_engine_protocol::{LeaseState, PushPoint};
