//! TLS for connections between the members of a cluster, and between clients and members. Without
//! the Cargo feature `tls`, these types exist, but [`Tls::load`] fails.
//!
//! A certificate's subject says who holds it. The common name (CN) is the name of a node, a voter
//! or a user. A member's certificate also has the organizational unit (OU) [`MEMBER_UNIT`]. A
//! connecting side accepts only a member, and does not compare host names.

#[cfg_attr(not(feature = "tls"), path = "disabled.rs")]
mod backend;
mod connection;
mod files;

use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use self::backend::Configs;
use self::files::Contents;

pub(super) use connection::LayerState;
pub use connection::SecureConnection;
pub use files::{TlsError, TlsFiles};

/// The organizational unit in the certificate of a node or a voter.
pub const MEMBER_UNIT: &str = "palisade-member";

/// How often the files are read again.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// How strictly a member uses TLS. A running cluster passes through these modes in order, with one
/// rolling restart for each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum TlsMode {
    /// Accepts TLS and plaintext, and connects in plaintext.
    Accept,
    /// Accepts TLS and plaintext, and connects with TLS.
    Prefer,
    /// Accepts only TLS, and connects with TLS.
    #[default]
    Require,
}

/// What the TLS handshake has proved about the other end of a connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum PeerIdentity {
    /// The connection does not use TLS.
    #[default]
    Plaintext,
    /// The peer has sent no certificate, or one without a name.
    Anonymous,
    /// The peer has the certificate of this user.
    User(String),
    /// The peer has the certificate of this node or voter.
    Member(String),
}

/// Why a peer may not act as a member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MemberError {
    /// The connection does not use TLS.
    #[error("this port requires TLS")]
    Plaintext,
    /// The peer has no certificate, or a user's.
    #[error("only a certificate with OU={MEMBER_UNIT} may act as a node or a voter")]
    NotAMember,
    /// The peer has the certificate of another member.
    #[error("the certificate names {found:?}, not {claimed:?}")]
    OtherName {
        /// The name in the certificate.
        found: String,
        /// The name that the peer claims, or is expected to have.
        claimed: String,
    },
}

/// The trusted authorities and the own certificate of a process. Clones share them.
///
/// A thread reads the files again every second, and new connections use their new content. If that
/// content is unusable, the thread logs a warning and keeps the old one.
#[derive(Clone, Debug)]
pub struct Tls {
    mode: TlsMode,
    state: Arc<RwLock<State>>,
    /// Dropping the last sender ends the thread.
    _reloading: mpsc::Sender<()>,
}

/// What the reloading thread updates.
#[derive(Debug)]
struct State {
    configs: Configs,
    /// Why the latest content of the files is not in use.
    reload_error: Option<String>,
}

impl Tls {
    /// Reads the files. This blocks.
    ///
    /// # Errors
    ///
    /// [`TlsError`]: a file is missing or invalid, or the key does not belong to the certificate.
    pub fn load(files: TlsFiles, mode: TlsMode) -> Result<Tls, TlsError> {
        let contents = Contents::read(&files)?;
        let state = State { configs: Configs::new(&contents)?, reload_error: None };
        let state = Arc::new(RwLock::new(state));
        let (reloading, dropped) = mpsc::channel();
        let shared = state.clone();
        std::thread::Builder::new()
            .name("palisade-tls".to_owned())
            .spawn(move || reload(&files, contents, &shared, &dropped))
            .map_err(|source| TlsError::Thread { source })?;
        Ok(Tls { mode, state, _reloading: reloading })
    }

    /// Returns the mode.
    #[must_use]
    pub fn mode(&self) -> TlsMode {
        self.mode
    }

    /// Returns `self` if connections are opened with TLS.
    #[must_use]
    pub fn outgoing(&self) -> Option<&Tls> {
        Some(self).filter(|_| self.mode != TlsMode::Accept)
    }

    /// Returns the identity that peers see.
    #[must_use]
    pub fn identity(&self) -> PeerIdentity {
        self.configs().identity()
    }

    /// Returns for how much longer the own certificate and its issuers are valid, if there is one.
    #[must_use]
    pub fn valid_for(&self) -> Option<Duration> {
        self.configs().valid_for()
    }

    /// Returns whether the own certificate or an issuer is in the last quarter of its lifetime, and
    /// in its last 30 days. Automatic issuers renew when a third is left.
    #[must_use]
    pub fn is_renewal_overdue(&self) -> bool {
        self.configs().is_renewal_overdue()
    }

    /// Returns why the files cannot be loaded now, if they cannot. Their earlier content stays in
    /// use, but a restart would fail.
    #[must_use]
    pub fn reload_error(&self) -> Option<String> {
        self.state.read().unwrap_or_else(PoisonError::into_inner).reload_error.clone()
    }

    /// Checks that a peer may act as a member: the one named `claimed`, or any for `None`.
    ///
    /// # Errors
    ///
    /// [`MemberError`]: close the connection.
    pub fn check_member(
        &self,
        peer: &PeerIdentity,
        claimed: Option<&str>,
    ) -> Result<(), MemberError> {
        match (peer, claimed) {
            (PeerIdentity::Member(found), Some(claimed)) if found != claimed => {
                Err(MemberError::OtherName { found: found.clone(), claimed: claimed.to_owned() })
            }
            (PeerIdentity::Member(_), _) => Ok(()),
            (PeerIdentity::Plaintext, _) if self.mode != TlsMode::Require => Ok(()),
            (PeerIdentity::Plaintext, _) => Err(MemberError::Plaintext),
            (PeerIdentity::Anonymous | PeerIdentity::User(_), _) => Err(MemberError::NotAMember),
        }
    }

    fn configs(&self) -> Configs {
        self.state.read().unwrap_or_else(PoisonError::into_inner).configs.clone()
    }
}

/// Applies changes of the files until `dropped` is disconnected.
fn reload(
    files: &TlsFiles,
    mut loaded: Contents,
    state: &RwLock<State>,
    dropped: &mpsc::Receiver<()>,
) {
    let lock = || state.write().unwrap_or_else(PoisonError::into_inner);
    while dropped.recv_timeout(RELOAD_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        let reloaded = Contents::read(files).and_then(|contents| {
            if contents == loaded {
                return Ok(());
            }
            let new = Configs::new(&contents)?;
            if new.identity() != lock().configs.identity() {
                return Err(TlsError::OtherSubject);
            }
            (lock().configs, loaded) = (new, contents);
            tracing::info!("loaded new TLS certificates");
            Ok(())
        });
        let problem = reloaded.err().map(|error| error.to_string());
        let reported = std::mem::replace(&mut lock().reload_error, problem.clone());
        if let Some(error) = problem.as_ref().filter(|_| problem != reported) {
            tracing::warn!(error, "cannot load the new TLS certificates; keeping the old ones");
        }
    }
}
