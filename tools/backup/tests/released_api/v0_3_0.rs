//! The released API of `palisade-backup`: this file compiles only while every documented path,
//! signature, field, variant and trait implementation of the release is there. Nothing in it runs.
//!
//! Written by `.ci/freeze/api`; do not edit. An error here means that a change breaks users.

#![allow(warnings, clippy::all, clippy::pedantic, clippy::restriction, reason = "generated")]

#[rustfmt::skip]
mod api {
use {palisade_backup as b, palisade_engine as e, palisade_sidecar as s};

/// A user's own implementation of a trait.
#[derive(Clone, Debug)]
struct Own<S>(S);

use b::Archive as _;
use b::BackupError as _;
use b::Pruned as _;
use b::RestoreOptions as _;
use b::S3Options as _;
use b::Site as _;
use b::Summary as _;

fn Archive_0(value: &b::Archive) { match value { b::Archive { .. } => { } } }
fn Archive_1(a0: impl std::convert::Into<std::path::PathBuf>) { let _: b::Archive = <b::Archive>::in_directory(a0); }
fn Archive_2(a0: &str, a1: &b::S3Options) { let _: Result<b::Archive, b::BackupError> = <b::Archive>::open(a0, a1); }
fn Archive_3(a0: &b::Archive) { let _: u64 = <b::Archive>::transferred_bytes(a0); }
fn Archive_4<'a>(a0: &'a b::Archive, a1: &'a b::Site, a2: &[String]) { let _: futures_util::future::BoxFuture<'a, Result<b::Summary, b::BackupError>> = <b::Archive>::create(a0, a1, a2); }
fn Archive_5(a0: &b::Archive) { let _: futures_util::future::BoxFuture<'_, Result<Vec<Result<b::Summary, b::BackupError>>, b::BackupError>> = <b::Archive>::list(a0); }
fn Archive_6<'a>(a0: &'a b::Archive, a1: Option<&'a str>) { let _: futures_util::future::BoxFuture<'a, Result<Vec<b::Summary>, b::BackupError>> = <b::Archive>::verify(a0, a1); }
fn Archive_7(a0: &b::Archive, a1: std::num::NonZeroUsize) { let _: futures_util::future::BoxFuture<'_, Result<b::Pruned, b::BackupError>> = <b::Archive>::prune(a0, a1); }
fn Archive_8<'a>(a0: &'a b::Archive, a1: &'a b::Site, a2: &'a b::RestoreOptions) { let _: futures_util::future::BoxFuture<'a, Result<b::Summary, b::BackupError>> = <b::Archive>::restore(a0, a1, a2); }
fn Archive_9() where b::Archive: Send + Sync + Unpin + std::fmt::Debug {}

fn BackupError_0(value: &b::BackupError) { match value {
    b::BackupError::Refused { 0: f_0 } => { let _: &String = f_0; }
    b::BackupError::BadObject { name: f_name, problem: f_problem } => { let _: &String = f_name; let _: &String = f_problem; }
    b::BackupError::Failed { step: f_step, source: f_source } => { let _: &String = f_step; let _: &Box<dyn std::error::Error + Send + Sync> = f_source; }
    _ => {}
} }
fn BackupError_1() where b::BackupError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn Pruned_0(value: &b::Pruned) { match value { b::Pruned { backups: f_backups, bytes: f_bytes, .. } => { let _: &Vec<String> = f_backups; let _: &u64 = f_bytes; } } }
fn Pruned_1() where b::Pruned: Clone + Default + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug {}

fn RestoreOptions_0(value: &b::RestoreOptions) { match value { b::RestoreOptions { backup: f_backup, streams: f_streams, rename: f_rename, .. } => { let _: &Option<String> = f_backup; let _: &Vec<String> = f_streams; let _: &Option<String> = f_rename; } } }
fn RestoreOptions_1() where b::RestoreOptions: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn S3Options_0(value: &b::S3Options) { match value { b::S3Options { endpoint: f_endpoint, instance_credentials: f_instance_credentials, .. } => { let _: &Option<String> = f_endpoint; let _: &bool = f_instance_credentials; } } }
fn S3Options_1() where b::S3Options: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn Site_0(value: &b::Site) { match value { b::Site { .. } => { } } }
fn Site_1(a0: e::Engine) { let _: b::Site = <b::Site>::engine(a0); }
fn Site_2(a0: s::admin::AdminClient, a1: s::client::DataClient, a2: std::time::Duration) { let _: b::Site = <b::Site>::cluster(a0, a1, a2); }
fn Site_3() where b::Site: Send + Sync + Unpin + std::fmt::Debug {}

fn Summary_0(value: &b::Summary) { match value { b::Summary { id: f_id, streams: f_streams, bytes: f_bytes, notes: f_notes, .. } => { let _: &String = f_id; let _: &Vec<String> = f_streams; let _: &u64 = f_bytes; let _: &Vec<String> = f_notes; } } }
fn Summary_1() where b::Summary: Clone + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug {}
}
