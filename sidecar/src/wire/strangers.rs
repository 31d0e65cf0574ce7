//! Former names of the types in [`crate::net::handshakes`].

pub(crate) use crate::net::handshakes::{
    PendingHandshake as Unknown, PendingHandshakes as Strangers,
};
