//! Tests on the simulation: scripted scenarios, planted bugs, and property tests of the planners on the same models.

#![expect(clippy::unwrap_used, reason = "a test that cannot continue stops")]

mod cases;
mod mariadb;
mod random;
mod redis;
mod redis_evacuation;
mod redis_planner;
mod script;
mod seaweedfs;
mod seaweedfs_planner;
mod shared_log;
