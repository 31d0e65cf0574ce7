//! The main functions of the simulated voters.

use std::path::Path;
use std::rc::Rc;

use palisade_sidecar::recovery::{self, RestoreTarget};
use palisade_sidecar::{Voter, VoterConfig};
use palisade_sidecar_metadata::host::{self, files::Mode};

use crate::machine::DIRECTORY;
use crate::member::VOTERS;
use crate::{Error, Member};

const SNAPSHOT_FILE: &str = "/simulated/metadata.snapshot";

pub(crate) async fn run_founder(member: Member) -> Result<(), Error> {
    run(member, VOTERS.map(|voter| (voter.to_string(), voter.address().to_string())).into()).await
}

/// Restores the snapshot, unless an earlier start on this disk has done that.
pub(crate) async fn run_restored(member: Member, snapshot: Rc<[u8]>) -> Result<(), Error> {
    let files = host::files();
    if !files.exists(DIRECTORY.as_ref())? {
        let file = Path::new(SNAPSHOT_FILE);
        files.create_directories(file.parent().expect("it is in a directory"))?;
        files.open(file, Mode::Truncate)?.write(&snapshot, 0)?;
        let target = RestoreTarget {
            data_dir: DIRECTORY.into(),
            name: member.to_string(),
            address: member.address().to_string(),
            lineage_before: 0,
        };
        recovery::restore(file, &target).await?;
    }
    run(member, Vec::new()).await
}

async fn run(member: Member, peers: Vec<(String, String)>) -> Result<(), Error> {
    let config = VoterConfig {
        admin_listen: member.admin_address(),
        failure_domain: member.to_string(),
        ..VoterConfig::new(&member.to_string(), DIRECTORY.into(), member.address(), peers)
    };
    Err(Voter::start(config).await?.failed().await.into())
}
