//! The released API of `palisade-testkit`: this file compiles only while every documented path,
//! signature, field, variant and trait implementation of the release is there. Nothing in it runs.
//!
//! Written by `.ci/freeze/api`; do not edit. An error here means that a change breaks users.

#![allow(warnings, clippy::all, clippy::pedantic, clippy::restriction, reason = "generated")]

#[rustfmt::skip]
mod api {
use {palisade_engine as e, palisade_sidecar as s, palisade_testkit as t};

/// A user's own implementation of a trait.
#[derive(Clone, Debug)]
struct Own<S>(S);

use t::Check as _;
use t::Client as _;
use t::Cluster as _;
use t::Error as _;
use t::Failure as _;
use t::Fault as _;
use t::Listener as _;
use t::Member as _;
use t::Outcome as _;
use t::Report as _;
use t::Simulation as _;
use t::Socket as _;
use t::Violation as _;
use t::open_engine as _;

fn Check_0(value: &t::Check) { match value {
    t::Check::Safety {  } => { }
    t::Check::Liveness {  } => { }
    t::Check::Truth {  } => { }
    t::Check::Run {  } => { }
    _ => {}
} }
fn Check_1() where t::Check: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

async fn Client_0<S: t::Client>(a0: &mut S, a1: std::net::IpAddr, a2: &str) { let _: Result<t::Outcome, t::Error> = <S as t::Client>::append(a0, a1, a2).await; }
async fn Client_1<S: t::Client>(a0: &mut S, a1: std::net::IpAddr, a2: u64) { let _: Result<Vec<String>, t::Error> = <S as t::Client>::read(a0, a1, a2).await; }
impl<S: t::Client> t::Client for Own<S> {
    fn append(self: &mut Self, _: std::net::IpAddr, _: &str) -> impl Future<Output = Result<t::Outcome, t::Error>> { std::future::pending() }
    fn read(self: &mut Self, _: std::net::IpAddr, _: u64) -> impl Future<Output = Result<Vec<String>, t::Error>> { std::future::pending() }
}

fn Cluster_0(value: &t::Cluster) { match value { t::Cluster { .. } => { } } }
fn Cluster_1(a0: &t::Cluster) { let _: Vec<t::Member> = <t::Cluster>::members(a0); }
fn Cluster_2(a0: &t::Cluster) { let _: t::Member = <t::Cluster>::owner(a0); }
fn Cluster_3(a0: &t::Cluster) { let _: &s::admin::AdminClient = <t::Cluster>::admin(a0); }
fn Cluster_4(a0: &t::Cluster) { let _: Vec<(t::Fault, t::Member)> = <t::Cluster>::faults(a0); }
fn Cluster_5(a0: &t::Cluster) { let _: &[t::Fault] = <t::Cluster>::enabled_faults(a0); }
async fn Cluster_6(a0: &t::Cluster, a1: t::Fault, a2: t::Member) { let _: () = <t::Cluster>::inject(a0, a1, a2).await; }
async fn Cluster_7(a0: &t::Cluster) { let _: () = <t::Cluster>::before_fault(a0).await; }
async fn Cluster_8(a0: &t::Cluster) { let _: () = <t::Cluster>::lose_majority(a0).await; }
fn Cluster_9(a0: &t::Cluster, a1: t::Member, a2: t::Member) { let _: () = <t::Cluster>::cut(a0, a1, a2); }
fn Cluster_10(a0: &t::Cluster, a1: t::Member) { let _: () = <t::Cluster>::back_up(a0, a1); }
fn Cluster_11(a0: &t::Cluster, a1: t::Member, a2: &[u8]) { let _: usize = <t::Cluster>::corrupt(a0, a1, a2); }
fn Cluster_12(a0: &t::Cluster, a1: t::Member) { let _: () = <t::Cluster>::heal(a0, a1); }
fn Cluster_13(a0: &t::Cluster) { let _: () = <t::Cluster>::heal_all(a0); }
async fn Cluster_14(a0: &t::Cluster) { let _: () = <t::Cluster>::inject_random(a0).await; }
async fn Cluster_15(a0: &t::Cluster) { let _: () = <t::Cluster>::inject_rounds(a0).await; }
async fn Cluster_16(a0: &t::Cluster, a1: std::time::Duration) { let _: Result<(), t::Error> = <t::Cluster>::wait_until_served(a0, a1).await; }
fn Cluster_17(a0: &t::Cluster, a1: impl std::fmt::Display) { let _: () = <t::Cluster>::note(a0, a1); }
fn Cluster_18(a0: &t::Cluster, a1: t::Check, a2: impl std::fmt::Display) { let _: () = <t::Cluster>::fail(a0, a1, a2); }
fn Cluster_19() where t::Cluster: Unpin + std::fmt::Debug {}

fn Error_0(value: t::Error) { let _: Box<dyn std::error::Error + Send + Sync> = value; }

fn Failure_0(value: &t::Failure) { match value { t::Failure { report: f_report, .. } => { let _: &Box<t::Report> = f_report; } } }
fn Failure_1() where t::Failure: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn Fault_0(value: &t::Fault) { match value {
    t::Fault::Kill {  } => { }
    t::Fault::PowerCut {  } => { }
    t::Fault::Pause {  } => { }
    t::Fault::Isolation {  } => { }
    t::Fault::CutFromVoters {  } => { }
    t::Fault::CutFromNodes {  } => { }
    t::Fault::OneWayLink {  } => { }
    t::Fault::SlowLinks {  } => { }
    t::Fault::BlockedPorts {  } => { }
    t::Fault::LargeFramesDropped {  } => { }
    t::Fault::HungDisk {  } => { }
    t::Fault::FullDisk {  } => { }
    t::Fault::LostFiles {  } => { }
    t::Fault::Restore {  } => { }
    t::Fault::WrongClock {  } => { }
    _ => {}
} }
fn Fault_1() { let _: &[t::Fault] = <t::Fault>::ALL; }
fn Fault_2(a0: t::Fault) { let _: &'static str = <t::Fault>::name(a0); }
fn Fault_3() where t::Fault: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {}

fn Listener_0(value: &t::Listener) { match value { t::Listener { .. } => { } } }
fn Listener_1(a0: impl std::convert::Into<std::net::SocketAddr>) { let _: std::io::Result<t::Listener> = <t::Listener>::bind(a0); }
async fn Listener_2(a0: &t::Listener) { let _: std::io::Result<(t::Socket, std::net::SocketAddr)> = <t::Listener>::accept(a0).await; }
fn Listener_3() where t::Listener: Send + Sync + Unpin + std::fmt::Debug {}

fn Member_0(value: &t::Member) { match value {
    t::Member::Voter { 0: f_0 } => { let _: &u8 = f_0; }
    t::Member::Node { 0: f_0 } => { let _: &u8 = f_0; }
    _ => {}
} }
fn Member_1(a0: t::Member) { let _: std::net::SocketAddr = <t::Member>::address(a0); }
fn Member_2(a0: t::Member) { let _: std::net::SocketAddr = <t::Member>::admin_address(a0); }
fn Member_3() where t::Member: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn Outcome_0(value: &t::Outcome) { match value {
    t::Outcome::Acknowledged { 0: f_0 } => { let _: &u64 = f_0; }
    t::Outcome::Refused {  } => { }
    t::Outcome::Unknown {  } => { }
    _ => {}
} }
fn Outcome_1() where t::Outcome: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn Report_0(value: &t::Report) { match value { t::Report { seed: f_seed, violations: f_violations, events: f_events, faults: f_faults, acknowledged: f_acknowledged, failovers: f_failovers, virtual_time: f_virtual_time, fingerprint: f_fingerprint, .. } => { let _: &u64 = f_seed; let _: &Vec<t::Violation> = f_violations; let _: &Vec<String> = f_events; let _: &std::collections::BTreeMap<t::Fault, u64> = f_faults; let _: &usize = f_acknowledged; let _: &usize = f_failovers; let _: &std::time::Duration = f_virtual_time; let _: &u64 = f_fingerprint; } } }
fn Report_1(a0: &t::Report) { let _: String = <t::Report>::timeline(a0); }
fn Report_2() where t::Report: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn Simulation_0(value: &t::Simulation) { match value { t::Simulation { .. } => { } } }
fn Simulation_1<B, C>(a0: impl std::ops::Fn(s::NodeConfig) -> B + Send + Sync + 'static, a1: impl std::ops::Fn() -> C + Send + Sync + 'static) where B: Future<Output = Result<(), t::Error>> + 'static, C: t::Client { let _: t::Simulation = <t::Simulation>::new::<B, C>(a0, a1); }
fn Simulation_2(a0: t::Simulation, a1: &str, a2: s::types::Policy) { let _: t::Simulation = <t::Simulation>::stream(a0, a1, a2); }
fn Simulation_3(a0: t::Simulation, a1: u8) { let _: t::Simulation = <t::Simulation>::nodes(a0, a1); }
fn Simulation_4(a0: t::Simulation) { let _: t::Simulation = <t::Simulation>::without_voters(a0); }
fn Simulation_5(a0: t::Simulation, a1: &[t::Fault]) { let _: t::Simulation = <t::Simulation>::faults(a0, a1); }
fn Simulation_6(a0: t::Simulation, a1: std::time::Duration) { let _: t::Simulation = <t::Simulation>::request_timeout(a0, a1); }
fn Simulation_7(a0: t::Simulation) { let _: t::Simulation = <t::Simulation>::allow_stale_reads(a0); }
fn Simulation_8(a0: t::Simulation, a1: impl std::ops::AsyncFn(&t::Cluster) -> Result<(), t::Error> + Send + Sync + 'static) { let _: t::Simulation = <t::Simulation>::script(a0, a1); }
fn Simulation_9(a0: &t::Simulation, a1: std::ops::Range<u64>) { let _: Result<Vec<t::Report>, t::Failure> = <t::Simulation>::run(a0, a1); }
fn Simulation_10(a0: &t::Simulation, a1: u64) { let _: t::Report = <t::Simulation>::run_seed(a0, a1); }
fn Simulation_11() where t::Simulation: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn Socket_0(value: &t::Socket) { match value { t::Socket { .. } => { } } }
async fn Socket_1(a0: impl std::convert::Into<std::net::SocketAddr>) { let _: std::io::Result<t::Socket> = <t::Socket>::connect(a0).await; }
fn Socket_2() where t::Socket: Send + Sync + Unpin + std::fmt::Debug + tokio::io::AsyncRead + tokio::io::AsyncWrite {}

fn Violation_0(value: &t::Violation) { match value { t::Violation { check: f_check, text: f_text, .. } => { let _: &t::Check = f_check; let _: &String = f_text; } } }
fn Violation_1() where t::Violation: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {}

async fn open_engine_0(a0: e::EngineConfig) { let _: Result<e::Engine, t::Error> = t::open_engine(a0).await; }
}
