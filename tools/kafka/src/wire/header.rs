//! The header of a request, which selects an API, its version and the encoding.

use std::ops::RangeInclusive;

use bytes::Bytes;

use super::{DecodeError, Decoder, Encoder, ErrorCode, Wire};

pub(crate) const API_VERSIONS_KEY: i16 = 18;

/// An API that the broker serves.
#[derive(Debug)]
pub struct Api {
    pub name: &'static str,
    pub key: i16,
    pub(crate) versions: RangeInclusive<i16>,
    pub(crate) flexible_since: Option<i16>,
}

impl Api {
    pub(crate) fn is_flexible(&self, version: i16) -> bool {
        self.flexible_since.is_some_and(|first| version >= first)
    }

    /// Returns the newest version with the classic encoding, or else the oldest version. Classic
    /// versions name each topic by its name.
    pub fn classic_version(&self) -> i16 {
        let classic = self.versions.clone().rfind(|version| !self.is_flexible(*version));
        classic.unwrap_or(*self.versions.start())
    }
}

/// The body of a request.
pub trait Request: Wire {
    const API: Api;
    type Response: Wire;
}

/// Declares an API: its name, its key, the versions that are served, and its two messages.
macro_rules! api {
    ($name:ident = $key:expr, versions $versions:expr $(, flexible since $first:literal)?;
     $request:ty => $response:ty) => {
        impl $crate::wire::Request for $request {
            const API: $crate::wire::Api = $crate::wire::Api {
                name: stringify!($name),
                key: $key,
                versions: $versions,
                flexible_since: [$($first)?].first().copied(),
            };
            type Response = $response;
        }
    };
}
pub(crate) use api;

#[derive(Clone, Debug)]
pub(crate) struct Header {
    pub(crate) key: i16,
    pub(crate) version: i16,
    pub(crate) client_id: String,
    /// The API, if the broker serves it in this version.
    pub(crate) api: Option<&'static Api>,
    correlation_id: i32,
}

/// An encoded response.
#[derive(Debug, Default)]
pub(crate) struct Reply {
    pub(crate) parts: Vec<Bytes>,
    pub(crate) first_error: ErrorCode,
}

impl Header {
    /// Reads the header of a request, and returns it with a decoder for the body.
    pub(crate) fn split(
        frame: Bytes,
        served: &'static [Api],
    ) -> Result<(Header, Decoder), DecodeError> {
        let mut body = Decoder::new(frame, 0);
        // These fields always have the classic encoding, but tagged fields may follow them.
        let key = body.read()?;
        let version = body.read()?;
        let correlation_id = body.read()?;
        let client_id = body.read()?;
        let api = served.iter().find(|api| api.key == key && api.versions.contains(&version));
        let header = Header { key, version, client_id, api, correlation_id };
        (body.version, body.is_flexible) = (version, header.is_flexible());
        body.end_struct().map(|()| (header, body))
    }

    /// Returns whether the body is an `R` in a version that is served.
    pub(crate) fn is<R: Request>(&self) -> bool {
        self.api.is_some() && self.key == R::API.key
    }

    fn is_flexible(&self) -> bool {
        self.api.is_some_and(|api| api.is_flexible(self.version))
    }

    /// Encodes the response. A version that is not served is answered in version 0.
    pub(crate) fn respond(&self, response: &impl Wire) -> Reply {
        let mut encoder = Encoder::new(self.api.map_or(0, |_| self.version));
        encoder.is_flexible = self.is_flexible();
        encoder.write(&self.correlation_id);
        // A client must be able to read this one header before it knows the broker's versions.
        if self.key != API_VERSIONS_KEY {
            encoder.end_struct();
        }
        encoder.write(response);
        Reply { first_error: encoder.first_error, parts: encoder.finish() }
    }
}
