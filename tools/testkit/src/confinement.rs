//! Keeps a simulation away from the real machine, so that a stray call fails instead of working.

use std::collections::BTreeMap;

use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};

const FORBIDDEN: &[i64] = &[
    libc::SYS_socket,
    libc::SYS_clone,
    libc::SYS_clone3,
    libc::SYS_mkdirat,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_mkdir,
];

/// No permitted call of a simulation fails with this error.
const REFUSAL: i32 = libc::ECANCELED;

/// The index of the flags among the arguments of openat(2).
const FLAGS: u8 = 2;

/// Makes the call fail if this thread creates a socket, a thread, a directory or a file.
/// Reading files stays possible, because a backtrace needs that.
pub(crate) fn confine_thread() -> Result<(), seccompiler::Error> {
    let create = u64::from(libc::O_CREAT.cast_unsigned());
    let creates = SeccompCondition::new(
        FLAGS,
        SeccompCmpArgLen::Dword,
        SeccompCmpOp::MaskedEq(create),
        create,
    )?;
    let mut rules: BTreeMap<_, _> = FORBIDDEN.iter().map(|call| (*call, Vec::new())).collect();
    rules.insert(libc::SYS_openat, vec![SeccompRule::new(vec![creates])?]);
    let refuse = SeccompAction::Errno(REFUSAL.cast_unsigned());
    let architecture = std::env::consts::ARCH.try_into()?;
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, refuse, architecture)?;
    seccompiler::apply_filter(&BpfProgram::try_from(filter)?)
}

/// Panics if the thread's last failed call was refused, even if its caller has ignored the error.
pub(crate) fn assert_nothing_refused() {
    let last = std::io::Error::last_os_error().raw_os_error();
    assert!(last != Some(REFUSAL), "a process has used the real machine");
}
