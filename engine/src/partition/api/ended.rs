//! Reports a log that is closed or has stopped, in the error type of each request.

use palisade_engine_store::Ended;

use super::append::AppendError;
use super::grant::{GrantError, SelfElectError};
use super::promise::PromiseError;

/// Converts [`Ended`] into the variants that each of these errors has for it.
macro_rules! convert_ended {
    ($($error:ident),*) => {$(
        impl From<Ended> for $error {
            fn from(ended: Ended) -> $error {
                match ended {
                    Ended::Stopped(error) => $error::Stopped { error },
                    Ended::Closed => $error::Closed,
                }
            }
        }
    )*};
}

convert_ended!(AppendError, GrantError, PromiseError, SelfElectError);
