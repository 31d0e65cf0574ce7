//! `Voter`: the metadata role, the node sessions and the admin API, as `palisade sidecar run` runs
//! them.

use futures_util::future::BoxFuture;
use palisade_engine::io::{UnflushedSyncs, raise_open_files};
use palisade_sidecar_admin::{AdminServer, VoterAdmin};
use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::host::net::Listener;
use palisade_sidecar_voter::member::{MetadataRole, StartError, VoterConfig};
use palisade_sidecar_voter::session::SessionServer;

/// A running voter: one member of the Raft group that stores the cluster's metadata.
///
/// Stop it gracefully with [`Voter::stop`]. Dropping it stops it without waiting.
#[derive(Debug)]
pub struct Voter {
    role: MetadataRole,
    sessions: SessionServer,
    admin: AdminServer,
}

impl Voter {
    /// Starts a voter on the current tokio runtime, and raises the process's soft limit on open
    /// files to the hard limit.
    ///
    /// It returns once the voter listens. The group may not have a leader yet.
    ///
    /// # Errors
    ///
    /// [`StartError`] names the file or address that failed. Anything already started is stopped.
    ///
    /// # Examples
    ///
    /// A group of one voter. For a fault-tolerant group, start three, each with the same `peers`.
    ///
    /// ```
    /// use std::net::TcpListener;
    /// use std::time::Duration;
    ///
    /// use palisade_sidecar::admin::AdminClient;
    /// use palisade_sidecar::{Voter, VoterConfig};
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let directory = tempfile::tempdir_in(".")?;
    /// // A voter's address must be known before it starts, so find a free port.
    /// let listen = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
    /// let peers = vec![("v1".to_owned(), listen.to_string())];
    /// let config = VoterConfig::new("v1", directory.path().join("v1"), listen, peers);
    /// let voter = Voter::start(config).await?;
    ///
    /// // Wait until the group has elected a leader.
    /// let admin = AdminClient::new(vec![format!("http://{}", voter.admin_address())]);
    /// tokio::time::timeout(Duration::from_secs(30), async {
    ///     while !admin.status(Duration::from_secs(5)).await.is_ok_and(|it| it.majority.held) {
    ///         tokio::time::sleep(Duration::from_millis(20)).await;
    ///     }
    /// })
    /// .await?;
    ///
    /// voter.stop().await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn start(config: VoterConfig) -> Result<Voter, StartError> {
        Voter::start_boxed(config).await
    }

    /// An `async fn` is compiled in every crate that polls it. Boxing the future here keeps
    /// openraft and axum from being compiled again in each crate that starts a voter.
    #[inline(never)]
    fn start_boxed(config: VoterConfig) -> BoxFuture<'static, Result<Voter, StartError>> {
        Box::pin(Voter::start_parts(config))
    }

    async fn start_parts(config: VoterConfig) -> Result<Voter, StartError> {
        check_disk(&config)?;
        // Each node has at least two connections to the leader, and most systems allow 1,024.
        raise_open_files();
        let address = config.admin_listen;
        let bound = Listener::bind(address).await;
        let listen = |source| StartError::Listen { address, source };
        let listener = bound.map_err(listen)?;
        // Nodes forward changes to this address, so it must have the real port instead of 0.
        let config = VoterConfig { admin_listen: listener.address().map_err(listen)?, ..config };
        let role = MetadataRole::start_as_version(config, env!("PALISADE_BUILD")).await?;
        let sessions = SessionServer::start(role.clone());
        let started = {
            // Run the admin API on the side runtime, so that its requests never delay leases.
            let _side = sessions.side().enter();
            let source = VoterAdmin::new(role.clone(), sessions.observer());
            AdminServer::serve(listener, std::sync::Arc::new(source))
        };
        match started {
            Ok(admin) => Ok(Voter { role, sessions, admin }),
            Err(source) => {
                sessions.stop().await;
                role.stop().await;
                Err(listen(source))
            }
        }
    }

    /// Returns the voter's Raft member, for proposing changes and reading the metadata in-process.
    #[doc(hidden)]
    #[must_use]
    pub fn role(&self) -> &MetadataRole {
        &self.role
    }

    /// Returns the server of the voter's node sessions.
    #[doc(hidden)]
    #[must_use]
    pub fn sessions(&self) -> &SessionServer {
        &self.sessions
    }

    /// Returns the address that the admin API has bound.
    #[must_use]
    pub fn admin_address(&self) -> std::net::SocketAddr {
        self.admin.address()
    }

    /// Waits until the voter has stopped by itself, most likely because its disk failed, and
    /// returns the reason.
    pub async fn failed(&self) -> String {
        match self.role().ended().await {
            Some(reason) => reason,
            None => std::future::pending().await,
        }
    }

    /// Transfers the leadership, if this voter has it. Call this before [`stop`](Self::stop), so
    /// that the other voters need not wait for an election timeout.
    pub async fn hand_over(&self) {
        self.role().hand_over().await;
    }

    /// Stops the voter gracefully. Its directory and addresses are free when this returns.
    pub async fn stop(self) {
        self.admin.stop().await;
        self.sessions.stop().await;
        self.role.stop().await;
    }
}

/// Refuses a disk whose syncs do not flush, or warns of it if the caller has accepted that.
fn check_disk(config: &VoterConfig) -> Result<(), StartError> {
    match UnflushedSyncs::check(&config.data_directory, |path| host::files().findings(path)) {
        Err(unflushed) if config.allows_unflushed_syncs => {
            tracing::warn!(code = unflushed.finding.code(), "{unflushed}");
            Ok(())
        }
        checked => checked.map_err(StartError::UnflushedSyncs),
    }
}

#[cfg(test)]
#[path = "voter_tests.rs"]
mod tests;
