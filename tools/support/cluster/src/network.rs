//! A network namespace that only this run uses, so that its firewall rules touch nothing else. The
//! namespace has no name, and disappears with its last process. The run also gets its own mounts.
//!
//! All processes share its loopback. Each has a group id of its own, by which the rules tell who
//! has sent a packet.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use anyhow::{Context, ensure};

use crate::process::run;

/// The namespace that this process has left, when it runs again inside a new one.
const LEFT_VARIABLE: &str = "PALISADE_NAMESPACE_LEFT";

/// Far above the ids that a machine's own groups have.
const FIRST_GROUP: u32 = 64_900;

const TABLE: &str = "add table ip faults; \
    add chain ip faults cut { type filter hook output priority 0; }; flush chain ip faults cut";

/// Shows that this process is in namespaces of its own.
#[derive(Debug)]
pub struct PrivateNetwork(());

/// The packets of one process that are dropped.
#[derive(Clone, Copy, Debug)]
pub enum Filter {
    /// All between it and the other members.
    Members,
    /// All to its port. Its own connections work.
    Inbound,
    /// The large ones to its port, as with a wrong MTU.
    LargeFrames,
}

impl PrivateNetwork {
    /// Replaces this process with the same command in a new namespace, where this call returns.
    /// If that is not possible, it returns the reason.
    pub fn enter() -> Result<PrivateNetwork, String> {
        PrivateNetwork::try_to_enter().map_err(|error| format!("{error:#}"))
    }

    fn try_to_enter() -> anyhow::Result<PrivateNetwork> {
        ensure!(rustix::process::geteuid().is_root(), "only root can make a network namespace");
        let own =
            std::fs::read_link("/proc/self/ns/net").context("finding the network namespace")?;
        let parent = format!("/proc/{}/ns/net", std::os::unix::process::parent_id());
        let is_shared = std::fs::read_link(parent).is_ok_and(|parent| parent == own);
        if !is_shared && std::env::var_os(LEFT_VARIABLE).is_some_and(|left| left != own) {
            run("ip", &["link", "set", "lo", "up"])?;
            return Ok(PrivateNetwork(()));
        }
        // Once inside, there is no way back, so try everything in a throwaway namespace first.
        let group = FIRST_GROUP.to_string();
        run("unshare", &["--net", "--mount", "--setgid", &group, "ip", "link", "set", "lo", "up"])?;
        run(
            "unshare",
            &["--net", "--mount", "nft", &rules(Some((Filter::Members, 0, [1, 2])), 1)],
        )?;
        let mut again = Command::new("unshare");
        again
            .args(["--net", "--mount", "--"])
            .arg(std::env::current_exe()?)
            .args(std::env::args_os().skip(1));
        Err(again.env(LEFT_VARIABLE, own).exec()).context("running unshare")
    }

    /// Returns the group id that the process with this index must have.
    #[expect(clippy::missing_panics_doc, reason = "there are few processes")]
    pub fn group_of(index: usize) -> u32 {
        FIRST_GROUP + u32::try_from(index).expect("there are few processes")
    }

    /// Drops the packets between the process with these ports and the other `processes`.
    pub fn cut_off(
        &self,
        cut: Option<(Filter, usize, [u16; 2])>,
        processes: usize,
    ) -> anyhow::Result<()> {
        run("nft", &[&rules(cut, processes)])
    }

    /// Drops the packets of these links, and ends all other faults. Each end of a link is the index
    /// of a process, and its port.
    pub fn cut_links(&self, links: &[[(usize, u16); 2]]) -> anyhow::Result<()> {
        let directions = links.iter().flat_map(|[one, other]| [(one.0, other.1), (other.0, one.1)]);
        let rules = directions.map(|(from, port)| {
            let group = PrivateNetwork::group_of(from);
            format!("; add rule ip faults cut meta skgid {group} tcp dport {port} drop")
        });
        run("nft", &[&format!("{TABLE}{}", String::from_iter(rules))])
    }
}

/// The first rule stops the connections that the process opens, and the second those to it.
fn rules(cut: Option<(Filter, usize, [u16; 2])>, processes: usize) -> String {
    let Some((filter, index, [listen, admin])) = cut else { return TABLE.to_owned() };
    let own = PrivateNetwork::group_of(index);
    let end = PrivateNetwork::group_of(processes);
    let rule = "add rule ip faults cut";
    match filter {
        Filter::Members => format!(
            "{TABLE}; {rule} meta skgid {own} tcp sport != {listen} tcp sport != {admin} drop; \
             {rule} meta skgid {FIRST_GROUP}-{end} tcp dport {{ {listen}, {admin} }} drop"
        ),
        Filter::Inbound => format!("{TABLE}; {rule} tcp dport {listen} drop"),
        Filter::LargeFrames => {
            format!("{TABLE}; {rule} tcp dport {listen} meta length > 1400 drop")
        }
    }
}
