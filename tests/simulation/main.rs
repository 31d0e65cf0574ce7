//! The engine in simulation: virtual time, a disk that loses power, and a model of its guarantees.
//!
//! Every failure prints its seed and the operation at which it crashed. To run one seed and trace
//! its disk operations, use `PALISADE_SIMULATION_SEED=7 PALISADE_SIMULATION_TRACE=1 cargo test -p
//! palisade-tests --test simulation
//! crash`. To run many seeds, set `PALISADE_SIMULATION_SEED=1000..9000`.

mod careless;
mod crash_everywhere;
mod faults_everywhere;
mod model;
mod model_tests;
mod mutations;
mod queues;
mod segment_crashes;
mod starvation;
mod transactions;
mod whole_engine;
mod workload;
mod world;
