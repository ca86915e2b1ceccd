//! An ext4 file system on a disk that can hang, flush slowly, fail writes, or fail reads everywhere or at single sectors.
//!
//! The loop device's image is served by FUSE, so a fault lies below the page cache, as that of a real disk does.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result};
use rustix::fs::{Advice, fadvise, syncfs};
use rustix::io::Errno;

use crate::disk::{Disk, FileSystem, format, open_on_image};
use crate::fuse::{FuseFile, Request};
use crate::program;

/// The image is sparse.
const IMAGE_BYTES: u64 = 1 << 30;
const SECTOR_BYTES: u64 = 512;
/// A held request checks at this interval whether the disk was healed.
const HOLD_STEP: Duration = Duration::from_millis(10);

/// A mounted disk, which works until it is given a fault.
#[derive(Debug)]
pub struct FaultyDisk {
    disk: Disk,
    state: Arc<Mutex<State>>,
    /// Dropped after the file system on it.
    _image: FuseFile,
}

#[derive(Debug, Default)]
struct State {
    hangs: bool,
    flush_delay: Duration,
    fails_writes: bool,
    fails_reads: bool,
    bad_sectors: BTreeSet<u64>,
    failed_reads: u64,
    flushes: u64,
}

impl State {
    fn admit(&mut self, request: Request) -> Result<(), Errno> {
        match request {
            Request::Read(bytes) => {
                let sectors = bytes.start / SECTOR_BYTES..bytes.end.div_ceil(SECTOR_BYTES);
                if self.fails_reads || self.bad_sectors.range(sectors).next().is_some() {
                    self.failed_reads += 1;
                    return Err(Errno::IO);
                }
            }
            Request::Write(_) | Request::Flush if self.fails_writes => return Err(Errno::IO),
            // A disk remaps a bad sector when it is written.
            Request::Write(bytes) => self.bad_sectors.retain(|it| !bytes.contains(&(it * SECTOR_BYTES))),
            Request::Flush => self.flushes += 1,
        }
        Ok(())
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Holds a request for as long as the faults require, and then admits or fails it.
fn serve(state: &Mutex<State>, request: Request) -> Result<(), Errno> {
    let is_held = |waited: Duration| {
        let state = lock(state);
        state.hangs || request == Request::Flush && waited < state.flush_delay
    };
    let mut waited = Duration::ZERO;
    while is_held(waited) {
        sleep(HOLD_STEP);
        waited += HOLD_STEP;
    }
    lock(state).admit(request)
}

impl FaultyDisk {
    /// Mounts a new disk at the new directory `mount`. Call [`enter_mount_namespace`](crate::enter_mount_namespace) first.
    pub fn create(mount: &Path) -> Result<Self> {
        Self::of_size(mount, IMAGE_BYTES)
    }

    /// As [`create`](Self::create), with a size other than 1 GiB.
    pub fn of_size(mount: &Path, bytes: u64) -> Result<Self> {
        let (mount, content) = format(mount, FileSystem::Ext4, bytes)?;
        let (image, state) = (mount.with_extension("fuse"), Arc::<Mutex<State>>::default());
        let (content, shared) = (File::options().read(true).write(true).open(content)?, state.clone());
        let served = FuseFile::mount(&image, content, move |request| serve(&shared, request))?;
        Ok(Self {
            disk: Disk::attach(image, mount)?,
            state,
            _image: served,
        })
    }

    /// Moves a directory onto the disk, under its present path. No process may be using it.
    pub fn hold(&mut self, directory: &Path) -> Result<()> {
        self.disk.hold(directory)
    }

    /// Fails every read until [`heal`](Self::heal), and drops the files' cached content. Nothing is damaged.
    pub fn fail_reads(&self) -> Result<()> {
        syncfs(File::open(&self.disk.mount)?)?;
        let files = files_below(&self.disk.mount)?;
        lock(&self.state).fails_reads = true;
        files.iter().try_for_each(|file| evict(&File::open(file)?))
    }

    /// Fails the reads of the sector with this byte of `file`, until the sector is written or the disk is healed.
    pub fn fail_sector(&self, file: &Path, offset: u64) -> Result<()> {
        let handle = open_on_image(file, &self.disk.image)?;
        handle.sync_all()?;
        let sector = locate(file, offset / SECTOR_BYTES)?;
        lock(&self.state).bad_sectors.insert(sector);
        evict(&handle)
    }

    /// Answers no request until [`heal`](Self::heal). A process that waits for one cannot be killed meanwhile.
    pub fn hang(&self) {
        lock(&self.state).hangs = true;
    }

    /// Delays every flush of the write cache until [`heal`](Self::heal).
    pub fn delay_flushes(&self, delay: Duration) {
        lock(&self.state).flush_delay = delay;
    }

    /// Fails every write until [`heal`](Self::heal). Ext4 then aborts its journal, and stays read-only for good.
    pub fn fail_writes(&self) {
        lock(&self.state).fails_writes = true;
    }

    /// Ends all faults.
    pub fn heal(&self) {
        let mut state = lock(&self.state);
        (state.hangs, state.flush_delay) = (false, Duration::ZERO);
        (state.fails_reads, state.fails_writes) = (false, false);
        state.bad_sectors.clear();
    }

    /// The number of reads that have failed.
    pub fn failed_reads(&self) -> u64 {
        lock(&self.state).failed_reads
    }

    /// The number of times that the disk's write cache was flushed.
    pub fn flushes(&self) -> u64 {
        lock(&self.state).flushes
    }
}

/// A disk that hangs cannot be unmounted.
impl Drop for FaultyDisk {
    fn drop(&mut self) {
        self.heal();
    }
}

fn evict(file: &File) -> Result<()> {
    Ok(fadvise(file, 0, None, Advice::DontNeed)?)
}

fn files_below(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            files.extend(files_below(&path)?);
        } else {
            files.push(path);
        }
    }
    Ok(files)
}

/// The disk's sector for the `nth` sector of a file.
fn locate(file: &Path, nth: u64) -> Result<u64> {
    let output = Command::new(program("filefrag", "e2fsprogs")?)
        .args(["-e", "-b512"])
        .arg(file)
        .output();
    let extents = String::from_utf8(output.context("cannot run filefrag")?.stdout)?;
    // An extent's line begins with `NUMBER: FIRST..LAST: PHYSICAL..`.
    let sector = extents.lines().find_map(|line| {
        let mut fields = line.split([':', '.', ' ']).filter(|it| !it.is_empty());
        let mut next = || fields.next()?.parse::<u64>().ok();
        let [_, first, last, physical] = [next()?, next()?, next()?, next()?];
        (first..=last).contains(&nth).then(|| physical + nth - first)
    });
    sector.with_context(|| format!("{} has no sector {nth}: {extents}", file.display()))
}
