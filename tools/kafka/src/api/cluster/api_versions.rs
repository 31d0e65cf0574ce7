//! ApiVersions: the versions and features of this broker. It needs no right, and no login.

use crate::api::SERVED;
use crate::lists::each;
use crate::wire::{API_VERSIONS_KEY, ErrorCode, Header, Reply, api, messages};

/// These levels stand for the consumer groups of KIP-848, and the transactions of KIP-890.
const FEATURES: [(&str, i16); 2] = [("group.version", 1), ("transaction.version", 2)];
/// A client believes the broker with the highest epoch, so it rises with each change of the list.
const FEATURES_EPOCH: i64 = 1;

api! {
    ApiVersions = API_VERSIONS_KEY, versions 0..=4, flexible since 3;
    ApiVersionsRequest => ApiVersionsResponse
}

messages! {
    ApiVersionsRequest {
        client_software_name: String, in 3..;
        client_software_version: String, in 3..;
    }
    ApiVersionsResponse {
        error_code: ErrorCode;
        api_keys: Vec<ApiVersion>;
        throttle_time_ms: i32, in 1..;
        supported_features: Vec<SupportedFeature>, in 3.., tag 0;
        finalized_features_epoch: i64, in 3.., or -1, tag 1;
        finalized_features: Vec<FinalizedFeature>, in 3.., tag 2;
    }
    ApiVersion {
        api_key: i16;
        min_version: i16;
        max_version: i16;
    }
    SupportedFeature {
        name: String;
        min_version: i16;
        max_version: i16;
    }
    FinalizedFeature {
        name: String;
        max_version_level: i16;
        min_version_level: i16;
    }
}

/// A client whose version is too new gets the list too, so that it can choose another.
pub(crate) fn answer(header: &Header) -> Reply {
    header.respond(&ApiVersionsResponse {
        error_code: ErrorCode::of(&header.api.ok_or(ErrorCode::UNSUPPORTED_VERSION)),
        api_keys: each(SERVED, |api| ApiVersion {
            api_key: api.key,
            min_version: *api.versions.start(),
            max_version: *api.versions.end(),
        }),
        throttle_time_ms: 0,
        supported_features: each(FEATURES, |(name, level)| SupportedFeature {
            name: name.to_owned(),
            min_version: level,
            max_version: level,
        }),
        finalized_features_epoch: FEATURES_EPOCH,
        finalized_features: each(FEATURES, |(name, level)| FinalizedFeature {
            name: name.to_owned(),
            max_version_level: level,
            min_version_level: level,
        }),
    })
}
