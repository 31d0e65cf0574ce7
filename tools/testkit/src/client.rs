//! The interface between the kit and a broker's protocol.

use std::net::IpAddr;

use futures_util::future::LocalBoxFuture;

use crate::Error;

/// What a client has learned about an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// The record is in the log at this offset, and must stay there.
    Acknowledged(u64),
    /// The record is not in the log, and must never appear there.
    Refused,
    /// The record may appear in the log, but only once.
    Unknown,
}

/// A client of one log, which starts empty and whose offsets count records from 0.
///
/// The kit chooses the broker for each call, so a client need not follow redirections. After an
/// error or a [timeout](crate::Simulation::request_timeout), the kit replaces the client.
pub trait Client: 'static {
    /// Appends one record, which consists of up to 2,000 digits and dots.
    ///
    /// # Errors
    ///
    /// An error counts as [`Outcome::Unknown`].
    fn append(
        &mut self,
        broker: IpAddr,
        record: &str,
    ) -> impl Future<Output = Result<Outcome, Error>>;

    /// Returns consecutive records from the offset `from`. An empty result means that the log ends
    /// there, so no record at that offset may have been acknowledged before the call.
    ///
    /// # Errors
    ///
    /// This broker cannot answer now. That is no violation.
    fn read(
        &mut self,
        broker: IpAddr,
        from: u64,
    ) -> impl Future<Output = Result<Vec<String>, Error>>;
}

type Call<'a, T> = LocalBoxFuture<'a, Result<T, Error>>;

/// [`Client`] as a trait object, so that the kit is compiled only once.
pub(crate) trait AnyClient {
    fn append<'a>(&'a mut self, broker: IpAddr, record: &'a str) -> Call<'a, Outcome>;
    fn read(&mut self, broker: IpAddr, from: u64) -> Call<'_, Vec<String>>;
}

impl<C: Client> AnyClient for C {
    fn append<'a>(&'a mut self, broker: IpAddr, record: &'a str) -> Call<'a, Outcome> {
        Box::pin(Client::append(self, broker, record))
    }

    fn read(&mut self, broker: IpAddr, from: u64) -> Call<'_, Vec<String>> {
        Box::pin(Client::read(self, broker, from))
    }
}
