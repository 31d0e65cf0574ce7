//! The segment files of a partition: allocation, rolling, recycling and removal.

pub(crate) mod allocate;
pub(crate) mod allocator;
pub(crate) mod closed_writer;
pub(crate) mod disk_space;
pub(crate) mod drop_plan;
pub(crate) mod fit;
pub(crate) mod index_rebuild;
pub(crate) mod open_segment;
pub(crate) mod orphans;
pub(crate) mod preallocated;
pub(crate) mod promotion;
pub(crate) mod recycle;
pub(crate) mod recycled_files;
mod reserve;
pub(crate) mod roll;
pub(crate) mod set_aside;
pub(crate) mod shortage;
pub(crate) mod shorten;
pub(crate) mod state;
pub(crate) mod truncated_groups;
pub(crate) mod zero_fill_pace;
