//! Whether the copy fits on the tier's disks.

use std::collections::BTreeMap;

use quorate_copy::{LONG, Session};
use quorate_model::mariadb::{recommended_free_space, space_for_binlogs};
use quorate_model::{Bytes, DiskSpace};

use super::Preflight;
use crate::error::Result;
use crate::scope::{databases, not_system};

impl Preflight {
    pub(super) async fn check_space(
        &mut self,
        disks: &BTreeMap<String, DiskSpace>,
        source: &mut Session,
        tier: &mut Session,
    ) -> Result<()> {
        if disks.is_empty() {
            self.warnings
                .push("the supervisors report no free space, so the copy may not fit; see `quorate status`".to_owned());
        }
        let (names, data) = (databases(source).await?, sizes(source).await?.values().sum());
        // An earlier copy is dropped first.
        let replaced = sizes(tier)
            .await?
            .iter()
            .filter(|(name, _)| names.contains(*name))
            .map(|(_, bytes)| bytes)
            .sum();
        for (node, disk) in disks {
            self.check_disk(
                node,
                data,
                DiskSpace {
                    free: disk.free.saturating_add(replaced),
                    ..*disk
                },
            );
        }
        Ok(())
    }

    fn check_disk(&mut self, node: &str, data: u64, disk: DiskSpace) {
        // Every copied row also goes into the binlog.
        let needed = data + data.min(space_for_binlogs(disk.size));
        let (free, remedy) = (Bytes(disk.free), "enlarge its disk to three times the data");
        if disk.free < needed {
            self.obstacles.push(format!(
                "node {node} has {free} free, and the copy with its binlogs needs {}; {remedy}",
                Bytes(needed)
            ));
        } else if disk.free - needed < recommended_free_space(data) {
            self.warnings.push(format!(
                "node {node} has {free} free, so a rebuild may not fit after the copy of {}; {remedy}",
                Bytes(data)
            ));
        }
    }
}

/// The bytes of each database, as the server estimates them.
async fn sizes(session: &mut Session) -> Result<BTreeMap<String, u64>> {
    let sql = format!(
        "SELECT MIN(table_schema), CAST(COALESCE(SUM(data_length + index_length), 0) AS UNSIGNED) FROM information_schema.tables \
         WHERE {} GROUP BY BINARY table_schema",
        not_system("table_schema")
    );
    Ok(session
        .all_within::<(String, u64)>(LONG, &sql)
        .await?
        .into_iter()
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_must_fit_with_its_binlogs_and_should_leave_room_for_a_rebuild() {
        for (gib, expected) in [(600, (1, 0)), (700, (0, 1)), (1500, (0, 0))] {
            let mut report = Preflight::default();
            report.check_disk(
                "m1",
                500 << 30,
                DiskSpace {
                    size: gib << 30,
                    free: gib << 30,
                },
            );
            assert_eq!((report.obstacles.len(), report.warnings.len()), expected, "{report:?}");
        }
    }
}
