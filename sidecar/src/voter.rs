//! One voter, whole: the metadata role, the sessions of nodes, and the admin API, as `palisade sidecar run` runs it.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::admin::{AdminServer, VoterAdmin};
use crate::role::{MetadataRole, StartError, VoterConfig, VoterOptions};
use crate::session::SessionServer;

/// A running voter. Stop it with [`Voter::stop`]; dropping it ends it without waiting.
#[derive(Debug)]
pub struct Voter {
    role: MetadataRole,
    sessions: SessionServer,
    admin: AdminServer,
}

impl Voter {
    /// Starts the role, then the sessions, then the admin API, inside the current tokio runtime.
    ///
    /// # Errors
    ///
    /// [`StartError`] names the file or address; what had started is stopped again.
    pub async fn start(config: VoterConfig) -> Result<Voter, StartError> {
        Voter::start_with(config, VoterOptions::default()).await
    }

    /// Like [`start`](Voter::start), for a voter that others reach at other addresses than it
    /// binds.
    ///
    /// # Errors
    ///
    /// As [`start`](Voter::start).
    pub async fn start_with(
        config: VoterConfig,
        options: VoterOptions,
    ) -> Result<Voter, StartError> {
        raise_open_files();
        let address = config.admin_listen;
        let bound = tokio::net::TcpListener::bind(address).await;
        let listen = |source| StartError::Listen { address, source };
        let listener = bound.map_err(listen)?;
        let role = MetadataRole::start_with(config, options).await?;
        let sessions = SessionServer::start(role.clone());
        let started = {
            // Whatever is asked there, leases do not wait for it.
            let _side = sessions.side().enter();
            let source = VoterAdmin::new(role.clone(), sessions.observer());
            AdminServer::start_on(listener, std::sync::Arc::new(source))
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

    /// The role, for those in the same process.
    #[must_use]
    pub fn role(&self) -> &MetadataRole {
        &self.role
    }

    /// The sessions, for those in the same process.
    #[must_use]
    pub fn sessions(&self) -> &SessionServer {
        &self.sessions
    }

    /// Stops everything in order; afterwards its directory and its addresses are free.
    pub async fn stop(self) {
        self.admin.stop().await;
        self.sessions.stop().await;
        self.role.stop().await;
    }
}

/// Raises this process's limit on open files to the most it may be: each node has at least two connections to the voter
/// that leads, and most systems begin with 1,024.
fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    if limit.current != limit.maximum
        && let Err(error) = setrlimit(Resource::Nofile, raised)
    {
        tracing::warn!(%error, ?limit.current, "the limit on open files stays as it is");
    }
}

#[cfg(test)]
#[path = "voter_tests.rs"]
mod tests;
