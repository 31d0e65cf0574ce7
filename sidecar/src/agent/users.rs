//! The node's copy of the users. It follows a voter, and is stored in the file `users`, so that
//! clients can authenticate after a restart without any voter. After a metadata recovery, the
//! voters take the newest of the nodes' copies.
//!
//! It is a [state file](crate::agent::directory::state_file) with magic `PALUSER1`. A lost or
//! corrupt file admits no user until a voter answers. A node without TLS has no copy.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use palisade_sidecar_metadata::host::task::spawn_blocking;
use palisade_sidecar_metadata::security::{Access, Users};
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::lookup::{Lookup, LookupAnswer};
use palisade_sidecar_metadata::wire::users::{OfferAnswer, UserTable, UserUpdate};
use tokio::sync::watch;

use super::context::NodeContext;
use super::directory::state_file;
use super::session::connect::ConnectError;
use super::session::quorum_view::QuorumView;
use super::session::voter_lookup::{RETRY_PAUSE, VoterLookup};

const MAGIC: &[u8; 8] = b"PALUSER1";
/// The format version of the file.
const VERSION: u8 = 1;
const FILE_NAME: &str = "users";

/// A voter that sends nothing for this long is replaced by another.
const SILENCE_MAX: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(crate) struct UserCopy {
    users: watch::Sender<Arc<Users>>,
    loaded: UserTable,
}

impl UserCopy {
    /// Reads the file. This blocks.
    pub(crate) fn load(directory: &Path) -> UserCopy {
        let path = directory.join(FILE_NAME);
        let found = state_file::load(&path, MAGIC, VERSION).unwrap_or_else(|error| {
            let path = path.display();
            tracing::warn!(%path, %error, "cannot read the users; waiting for a voter");
            None
        });
        let table: UserTable = found.unwrap_or_default();
        UserCopy { users: watch::Sender::new(table.users.clone()), loaded: table }
    }

    pub(crate) fn access(&self, context: &NodeContext) -> Access {
        Access::new(context.security().clone(), self.users.subscribe())
    }

    /// Follows the voters until the node stops.
    pub(crate) async fn run(&self, context: &NodeContext, quorum: &QuorumView) {
        if context.security().tls().is_none() {
            return;
        }
        let mut known = self.loaded.clone();
        let mut stopping = context.lifecycle().watch_stop();
        let following = async {
            for fallback in context.config().sidecars.iter().cycle() {
                let voter = quorum.voter().unwrap_or_else(|| fallback.clone());
                if let Err(error) = self.follow(context, quorum, &voter, &mut known).await {
                    tracing::debug!(%error, voter, "the users are not being updated");
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        };
        tokio::select! {
            () = following => {}
            () = raised(&mut stopping) => {}
        }
    }

    /// Applies one voter's newer tables until another voter is the better source.
    async fn follow(
        &self,
        context: &NodeContext,
        quorum: &QuorumView,
        voter: &str,
        known: &mut UserTable,
    ) -> Result<(), ConnectError> {
        let mut lookup = VoterLookup::open(context, voter).await?;
        let must_offer_again = offer(&mut lookup, known).await? == OfferAnswer::Retry;
        lookup.send(&Lookup::WatchUsers { known: known.version() }).await?;
        loop {
            let UserUpdate(newer) = lookup.receive(SILENCE_MAX).await?;
            if let Some(table) = newer {
                self.users.send_replace(table.users.clone());
                let path = context.config().data_directory.join(FILE_NAME);
                let content = state_file::encode(VERSION, &table);
                let storing =
                    spawn_blocking(move || state_file::replace_private(&path, MAGIC, &content));
                if let Err(error) = storing.await.unwrap_or_else(|error| Err(error.into())) {
                    // The next connection gets the table again. Until it is stored, a restart
                    // without voters would bring back a deleted user.
                    tracing::warn!(%error, "cannot store the users; trying again");
                    tokio::time::sleep(SILENCE_MAX).await;
                    return Ok(());
                }
                *known = table;
            }
            if must_offer_again || quorum.voter().is_some_and(|better| better != voter) {
                return Ok(());
            }
        }
    }
}

/// Offers the node's table, if it has one, to a voter that may have been recovered.
async fn offer(lookup: &mut VoterLookup, table: &UserTable) -> Result<OfferAnswer, WireError> {
    if *table == UserTable::default() {
        return Ok(OfferAnswer::Taken);
    }
    for part in table.offers().into_iter().map(Lookup::OfferUsers) {
        // A voter of release 0.4.0 never pauses the users.
        if !lookup.supports(&part) {
            return Ok(OfferAnswer::NotPaused);
        }
        lookup.send(&part).await?;
        match lookup.receive(SILENCE_MAX).await? {
            LookupAnswer::Offer(OfferAnswer::Taken) => {}
            LookupAnswer::Offer(answer) => return Ok(answer),
            _ => return Err(WireError::Unexpected { expected: "the answer to an offer" }),
        }
    }
    Ok(OfferAnswer::Taken)
}
