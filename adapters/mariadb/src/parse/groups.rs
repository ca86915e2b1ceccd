//! Finds the complete transactions (event groups) in a sequence of log files.

use std::path::{Path, PathBuf};

use quorate_model::mariadb::{Gtid, GtidSet};

use super::LogError;
use super::event::{EventReader, Kind};

/// A file and offset in a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogOffset {
    /// The file.
    pub file: PathBuf,
    /// The offset in it.
    pub offset: u64,
}

/// A complete transaction in a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// Its GTID.
    pub gtid: Gtid,
    /// Where it begins.
    pub start: LogOffset,
}

/// The result of a scan.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Scan {
    /// The position after the last complete transaction. For a binlog it includes the files' GTID lists.
    pub position: GtidSet,
    /// A transaction that begins but does not end: it was never acknowledged.
    pub unfinished: Option<Gtid>,
}

/// Reads the files in order and calls `on_group` for each complete transaction. With `use_gtid_lists`, the GTID list at the
/// start of each file counts towards the position. Pass false for relay logs, whose lists are the *source's* and may be
/// ahead.
///
/// A transaction may span files, because a reconnect rotates the relay log. A transaction that starts again replaces
/// its torn part.
///
/// # Errors
/// If a file is unreadable or damaged.
pub fn scan(files: &[PathBuf], use_gtid_lists: bool, mut on_group: impl FnMut(&Group)) -> Result<Scan, LogError> {
    let mut position = Position::default();
    let mut open: Option<OpenGroup> = None;
    for file in files {
        let mut reader = EventReader::open(file)?;
        while let Some(event) = reader.next_event()? {
            if let Some(group) = step(&mut open, &mut position, use_gtid_lists, file, event.offset, event.kind) {
                position.advance(group.gtid);
                on_group(&group);
            }
        }
    }
    Ok(Scan {
        position: position.0.into_iter().collect(),
        unfinished: open.map(|open| open.group.gtid),
    })
}

/// A transaction whose end has not been read yet.
struct OpenGroup {
    group: Group,
    standalone: bool,
}

fn step(
    open: &mut Option<OpenGroup>,
    position: &mut Position,
    use_gtid_lists: bool,
    file: &Path,
    offset: u64,
    kind: Kind,
) -> Option<Group> {
    match kind {
        Kind::Begin { gtid, standalone, .. } => {
            let start = LogOffset {
                file: file.to_owned(),
                offset,
            };
            *open = Some(OpenGroup {
                group: Group { gtid, start },
                standalone,
            });
            None
        }
        Kind::End => open.take().map(|open| open.group),
        Kind::Change => open.take_if(|open| open.standalone).map(|open| open.group),
        Kind::GtidList(gtids) => {
            if use_gtid_lists {
                gtids.into_iter().for_each(|gtid| position.advance_if_higher(gtid));
            }
            None
        }
        Kind::Context | Kind::FileMetadata => None,
    }
}

/// The last GTID of each domain, in the order of the log.
#[derive(Debug, Default)]
struct Position(Vec<Gtid>);

impl Position {
    fn advance(&mut self, gtid: Gtid) {
        self.0.retain(|other| other.domain != gtid.domain);
        self.0.push(gtid);
    }

    fn advance_if_higher(&mut self, gtid: Gtid) {
        if self
            .0
            .iter()
            .all(|other| other.domain != gtid.domain || other.seq < gtid.seq)
        {
            self.advance(gtid);
        }
    }
}

/// The position at the end of a stopped server's binlog, without the local GTID domain. It covers every acknowledged
/// write.
///
/// # Errors
/// If a file is unreadable or damaged.
pub fn binlog_end(index: &Path) -> Result<GtidSet, LogError> {
    let files = super::index::log_files(index)?;
    // A file that is torn before its GTID list has no position, so the previous file is used.
    for (i, _) in files.iter().enumerate().rev() {
        let tail = files.get(i..).unwrap_or_default();
        let found = scan(tail, true, |_| {})?.position;
        if !found.is_empty() {
            return Ok(found.split_local().0);
        }
    }
    Ok(GtidSet::new())
}

/// The binlog state (the last GTID of each domain and server) at an offset between two transactions.
///
/// # Errors
/// If the file is unreadable or damaged.
pub fn state_at(file: &Path, offset: u64) -> Result<GtidSet, LogError> {
    let mut state = GtidSet::new();
    let mut reader = EventReader::open(file)?;
    while reader.offset() < offset {
        match reader.next_event()?.map(|event| event.kind) {
            Some(Kind::Begin { gtid, .. }) => state.insert(gtid),
            Some(Kind::GtidList(gtids)) => gtids.into_iter().for_each(|gtid| state.insert(gtid)),
            Some(Kind::End | Kind::Change | Kind::Context | Kind::FileMetadata) => {}
            None => break,
        }
    }
    Ok(state)
}

/// If a binlog file ends in the middle of an event: the offset at which that event's transaction begins.
///
/// # Errors
/// The file cannot be read or is damaged.
pub fn torn_at(file: &Path) -> Result<Option<u64>, LogError> {
    let mut reader = EventReader::open(file)?;
    let (mut open, mut complete_end) = (None, None);
    while let Some(event) = reader.next_event()? {
        step(
            &mut open,
            &mut Position::default(),
            false,
            file,
            event.offset,
            event.kind,
        );
        complete_end = Some(reader.offset());
    }
    let size = file.metadata().map_err(|source| LogError::Read {
        path: file.to_owned(),
        source,
    })?;
    let torn = complete_end.filter(|complete_end| *complete_end < size.len());
    Ok(torn.map(|event| open.map_or(event, |open| open.group.start.offset)))
}

/// The position after the last whole transaction in the relay logs; empty if there is none.
///
/// # Errors
/// A file cannot be read or is damaged.
pub fn relay_end(index: &Path) -> Result<GtidSet, LogError> {
    let position = scan(&super::index::log_files(index)?, false, |_| {})?.position;
    Ok(position.split_local().0)
}
