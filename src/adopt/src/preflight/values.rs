//! Finds values that would read differently in the tier.

use quorate_copy::zone::{self, Offsets};
use quorate_copy::{LONG, Loading, Session, Table};

use super::Preflight;
use crate::error::Result;
use crate::scope::{Scope, not_system};
use crate::{copy, events};

impl Preflight {
    pub(super) async fn check_time_zones(&mut self, source: &mut Session, tier: &mut Session) -> Result<()> {
        let (old, new) = (zone::default(source).await?, zone::default(tier).await?);
        let offsets = Offsets::read(source, &old).await?;
        if offsets != Offsets::read(tier, &new).await? {
            let fix = match offsets.as_ref().and_then(Offsets::fixed) {
                _ if old != "SYSTEM" => format!("default_time_zone={old}"),
                Some(offset) => format!("default_time_zone={offset}"),
                None => "default_time_zone to the name that `timedatectl` shows on the source's host".to_owned(),
            };
            let (old, new) = (describe(source, old).await?, describe(tier, new).await?);
            self.obstacles.push(format!(
                "the time zone is {old} on the source and {new} in the tier, so NOW() and every TIMESTAMP would shift; set {fix} in the \
                 agents' server.include (on Kubernetes, the cluster's settings) and restart them"
            ));
            return Ok(());
        }
        self.accept(events::translated(source, tier, &Scope::default()).await);
        let has_names = "SELECT EXISTS (SELECT 1 FROM mysql.time_zone_name)";
        if source.one::<bool>(has_names).await? && !tier.one::<bool>(has_names).await? {
            self.warnings
                .push("only the source has time zone tables; load them with mariadb-tzinfo-to-sql".to_owned());
        }
        Ok(())
    }

    /// Scans the tables with stored or indexed generated columns.
    pub(super) async fn check_generated_columns(&mut self, source: &mut Session, tier: &mut Session) -> Result<()> {
        let sql = format!(
            "SELECT DISTINCT BINARY table_schema, BINARY table_name FROM information_schema.columns \
             WHERE {} AND is_generated = 'ALWAYS' AND generation_expression NOT LIKE 'ROW %'",
            not_system("table_schema")
        );
        for (schema, name) in source.all_within::<(String, String)>(LONG, &sql).await? {
            let table = Table::read(source, &schema, [name, String::new(), String::new()]).await?;
            for refusal in Loading::plan(&table, source, tier).await?.refusals {
                self.accept::<()>(Err(copy::refused(&refusal).context(&table.quoted())));
            }
        }
        Ok(())
    }
}

async fn describe(session: &mut Session, zone: String) -> Result<String> {
    if zone == "SYSTEM" {
        Ok(session
            .one("SELECT CONCAT('SYSTEM (', @@system_time_zone, ')')")
            .await?)
    } else {
        Ok(zone)
    }
}
