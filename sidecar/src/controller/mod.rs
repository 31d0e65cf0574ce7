//! The controller: decides elections, replica reassignments and leases, without I/O or a clock.
