//! Time zones, compared by their offsets. A name proves nothing: `SYSTEM` depends on the host, and other names on loaded tables.

use quorate_sql::quote::literal;

use crate::error::Result;
use crate::session::Session;

/// A zone's offsets on one server, sampled weekly from 2000 to 2037.
#[derive(Debug, PartialEq, Eq)]
pub struct Offsets {
    least_minutes: i32,
    most_minutes: i32,
    checksum: u64,
}

impl Offsets {
    /// `None` if the server does not know the zone.
    pub async fn read(session: &mut Session, zone: &str) -> Result<Option<Self>> {
        let sql = format!(
            "SELECT MIN(minutes), MAX(minutes), SUM(CRC32(CONCAT(utc, minutes))) FROM \
             (SELECT utc, TIMESTAMPDIFF(MINUTE, utc, CONVERT_TZ(utc, '+00:00', {})) AS minutes FROM \
             (SELECT TIMESTAMP'2000-01-05 00:00:00' + INTERVAL seq WEEK AS utc FROM mysql.seq_0_to_1979) weeks) offsets \
             HAVING COUNT(minutes) > 0",
            literal(zone)
        );
        let found = session.all(&sql).await?.pop();
        Ok(found.map(|(least_minutes, most_minutes, checksum)| Self {
            least_minutes,
            most_minutes,
            checksum,
        }))
    }

    /// The zone as an offset such as `+09:00`, if that never changes.
    #[must_use]
    pub fn fixed(&self) -> Option<String> {
        (self.least_minutes == self.most_minutes).then(|| offset(self.least_minutes))
    }
}

/// The zone of a server's new sessions.
pub async fn default(session: &mut Session) -> Result<String> {
    session.one("SELECT @@GLOBAL.time_zone").await
}

/// The name on `target` of the zone that `origin` calls `zone`, if it has one.
pub async fn translate(origin: &mut Session, target: &mut Session, zone: &str) -> Result<Option<String>> {
    if zone.starts_with(['+', '-']) {
        return Ok(Some(zone.to_owned()));
    }
    let Some(wanted) = Offsets::read(origin, zone).await? else {
        return Ok(None);
    };
    for candidate in [zone.to_owned(), default(target).await?, "SYSTEM".to_owned()] {
        if Offsets::read(target, &candidate).await?.as_ref() == Some(&wanted) {
            return Ok(Some(candidate));
        }
    }
    Ok(wanted.fixed())
}

pub(crate) fn offset(minutes: i32) -> String {
    format!(
        "{}{:02}:{:02}",
        if minutes < 0 { '-' } else { '+' },
        minutes.abs() / 60,
        minutes.abs() % 60
    )
}
