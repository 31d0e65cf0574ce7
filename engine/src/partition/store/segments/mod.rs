//! The segment files of a partition: allocation, rolling, recycling and removal.

pub(crate) mod closed_writer;
pub(crate) mod disk_space;
pub(crate) mod drop_plan;
pub(crate) mod file_budget;
pub(crate) mod fit;
pub(crate) mod index_rebuild;
pub(crate) mod preallocated;
pub(crate) mod recycle;
pub(crate) mod roll;
pub(crate) mod set_aside;
pub(crate) mod zero_fill_pace;
