//! The APIs for ACLs. They show the rights of Palisade's users, and change nothing.

pub(super) mod create_acls;
pub(super) mod delete_acls;
pub(super) mod describe_acls;

use super::Call;
use crate::wire::{ErrorCode, Failure};

/// Fails as a Kafka without an authorizer does, because MirrorMaker tolerates only that error.
fn require_security(call: &Call<'_>) -> Result<(), Failure> {
    let reason = "this cluster has no users; with TLS, `palisade user` manages their rights";
    let tls = call.cluster.access.security().tls();
    tls.map(drop).ok_or_else(|| ErrorCode::SECURITY_DISABLED.because(reason))
}

fn refuse_change<T>(call: &Call<'_>) -> Result<T, Failure> {
    require_security(call)?;
    Err(ErrorCode::POLICY_VIOLATION
        .because("ACLs are read-only; change rights with `palisade user`"))
}
