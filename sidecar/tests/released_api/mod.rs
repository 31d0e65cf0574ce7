//! The API of each release, as `.ci/freeze/api` wrote it. These modules only have to compile.

mod v0_1_0;
mod v0_2_0;
mod v0_3_0;
