//! Scenario tests of the MariaDB planner, one file per concern.

#[cfg(test)]
mod abort;
#[cfg(test)]
mod ackset;
#[cfg(test)]
mod ages;
#[cfg(test)]
mod audit;
#[cfg(test)]
mod disk_space;
#[cfg(test)]
mod explain;
#[cfg(test)]
mod failover;
#[cfg(test)]
mod forming;
#[cfg(test)]
mod local_changes;
#[cfg(test)]
mod loss;
#[cfg(test)]
mod maintenance;
#[cfg(test)]
mod opening;
#[cfg(test)]
mod outlook;
#[cfg(test)]
mod packet_loss;
#[cfg(test)]
mod pause;
#[cfg(test)]
mod power_loss;
#[cfg(test)]
mod reach;
#[cfg(test)]
mod readiness;
#[cfg(test)]
mod reasons;
#[cfg(test)]
mod rebuild;
#[cfg(test)]
mod rejoin;
#[cfg(test)]
mod rewound;
mod routing;
#[cfg(test)]
mod scene;
mod seed;
#[cfg(test)]
mod service;
#[cfg(test)]
mod suspicion;
#[cfg(test)]
mod switchover;
#[cfg(test)]
mod tail;
#[cfg(test)]
mod unattached;
mod versions;
