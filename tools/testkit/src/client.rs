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
/// The kit chooses the broker for each call, so a client need not follow redirections. It runs
/// several clients at once, and replaces one after an error or a
/// [timeout](crate::Simulation::request_timeout).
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

    /// Sends several records without waiting for each answer, and returns their outcomes in order.
    /// Those that are acknowledged must be in the log in this order.
    ///
    /// By default, it appends them one at a time, which does not test your broker's pipelining.
    ///
    /// # Errors
    ///
    /// An error counts as [`Outcome::Unknown`] for all records, and so does a missing outcome.
    fn append_pipelined(
        &mut self,
        broker: IpAddr,
        records: &[String],
    ) -> impl Future<Output = Result<Vec<Outcome>, Error>> {
        async move {
            let mut outcomes = Vec::new();
            for record in records {
                outcomes.push(self.append(broker, record).await?);
                if !matches!(outcomes[..], [.., Outcome::Acknowledged(_)]) {
                    break;
                }
            }
            Ok(outcomes)
        }
    }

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
    fn append_pipelined<'a>(
        &'a mut self,
        broker: IpAddr,
        records: &'a [String],
    ) -> Call<'a, Vec<Outcome>>;
    fn read(&mut self, broker: IpAddr, from: u64) -> Call<'_, Vec<String>>;
}

impl<C: Client> AnyClient for C {
    fn append<'a>(&'a mut self, broker: IpAddr, record: &'a str) -> Call<'a, Outcome> {
        Box::pin(Client::append(self, broker, record))
    }

    fn append_pipelined<'a>(
        &'a mut self,
        broker: IpAddr,
        records: &'a [String],
    ) -> Call<'a, Vec<Outcome>> {
        Box::pin(Client::append_pipelined(self, broker, records))
    }

    fn read(&mut self, broker: IpAddr, from: u64) -> Call<'_, Vec<String>> {
        Box::pin(Client::read(self, broker, from))
    }
}
