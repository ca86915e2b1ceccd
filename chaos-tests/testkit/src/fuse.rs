//! A FUSE server whose whole file system is one file: a disk image, behind a hook that can fail each request.
//!
//! It speaks the few messages that a loop device needs, with the layouts of `<linux/fuse.h>`.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;

use anyhow::{Context as _, Result};
use rustix::io::Errno;

use crate::disk::run;

const GETATTR: u64 = 3;
const OPEN: u64 = 14;
const READ: u64 = 15;
const WRITE: u64 = 16;
const RELEASE: u64 = 18;
const FSYNC: u64 = 20;
const FLUSH: u64 = 25;
const INIT: u64 = 26;
/// FORGET, INTERRUPT and BATCH_FORGET.
const WITHOUT_REPLY: [u64; 3] = [2, 36, 42];
/// The size of a request's header, and of the arguments of a read or write.
const HEADER_BYTES: usize = 40;
const WRITE_MAX: u32 = 128 << 10;
/// `FUSE_BIG_WRITES` and `FUSE_INIT_EXT`.
const INIT_FLAGS: u32 = 1 << 5 | 1 << 30;
/// `FUSE_REQUEST_TIMEOUT`, which releases a thread of a killed test that waits for this server. Kernels before 6.15 ignore it.
const INIT_FLAGS_HIGH: u32 = 1 << (42 - 32);
const REQUEST_TIMEOUT_S: u32 = 300;
/// `FOPEN_DIRECT_IO`: no page cache hides a fault.
const OPEN_FLAGS: u32 = 1;

/// A request to the disk, with its range of bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Request {
    Read(Range<u64>),
    Write(Range<u64>),
    Flush,
}

/// The mounted file.
#[derive(Debug)]
pub(crate) struct FuseFile {
    path: PathBuf,
    /// Outlives a killed test. Otherwise the test's exit would unmount a file system that waits for this server.
    namespace_holder: Child,
}

impl FuseFile {
    /// Serves `content` at the new file `path`. `hook` runs before each request, one at a time.
    pub(crate) fn mount(
        path: &Path,
        content: File,
        hook: impl Fn(Request) -> Result<(), Errno> + Send + 'static,
    ) -> Result<Self> {
        File::create_new(path)?;
        let device = File::options().read(true).write(true).open("/dev/fuse");
        let mut device = device.context("cannot open /dev/fuse")?;
        let options = "fd=0,rootmode=100000,user_id=0,group_id=0";
        run(Command::new("mount")
            .args(["--internal-only", "-t", "fuse", "-o", options, "quorate-test"])
            .arg(path)
            .stdin(device.try_clone()?))?;
        thread::spawn(move || {
            let mut buffer = vec![0; 2 * WRITE_MAX as usize];
            // The read fails after the unmount.
            while let Ok(length) = device.read(&mut buffer) {
                let request = &buffer[..length];
                if !WITHOUT_REPLY.contains(&number(&request[4..8])) {
                    let (error, body) = answer(request, &content, &hook)
                        .map_or_else(|error| (-error.raw_os_error(), Vec::new()), |body| (0, body));
                    let length = (16 + body.len() as u32).to_le_bytes();
                    let _interrupted = device.write(&[&length, &error.to_le_bytes(), &request[8..16], &body].concat());
                }
            }
        });
        let mut holder = Command::new("cat");
        holder.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(Self {
            path: path.to_owned(),
            namespace_holder: holder.process_group(0).spawn()?,
        })
    }
}

impl Drop for FuseFile {
    fn drop(&mut self) {
        let _ends_with_the_namespace = run(Command::new("umount").arg("--lazy").arg(&self.path));
        // This closes its input.
        let _ = self.namespace_holder.wait();
    }
}

fn number(bytes: &[u8]) -> u64 {
    bytes.iter().rfold(0, |all, byte| all << 8 | u64::from(*byte))
}

fn words<const N: usize>(words: [u32; N]) -> Vec<u8> {
    words.into_iter().flat_map(u32::to_le_bytes).collect()
}

fn answer(request: &[u8], content: &File, hook: impl Fn(Request) -> Result<(), Errno>) -> Result<Vec<u8>, Errno> {
    let arguments = &request[HEADER_BYTES..];
    let range = || number(&arguments[8..16])..number(&arguments[8..16]) + number(&arguments[16..20]);
    match number(&request[4..8]) {
        INIT => {
            let timeout = REQUEST_TIMEOUT_S;
            Ok(words([
                7,
                36,
                0,
                INIT_FLAGS,
                0,
                WRITE_MAX,
                1,
                0,
                INIT_FLAGS_HIGH,
                0,
                timeout,
                0,
                0,
                0,
                0,
                0,
            ]))
        }
        GETATTR => {
            let size = content.metadata().map_err(|_| Errno::IO)?.len();
            // The validity, then inode, size, blocks and times.
            let numbers = [3600, 0, 1, size, size / 512, 0, 0, 0]
                .into_iter()
                .flat_map(u64::to_le_bytes);
            Ok(numbers
                .chain(words([0, 0, 0, 0o100_600, 1, 0, 0, 0, 4096, 0]))
                .collect())
        }
        OPEN => Ok(words([0, 0, OPEN_FLAGS, 0])),
        READ => {
            hook(Request::Read(range()))?;
            let mut bytes = vec![0; number(&arguments[16..20]) as usize];
            let length = content.read_at(&mut bytes, range().start).map_err(|_| Errno::IO)?;
            bytes.truncate(length);
            Ok(bytes)
        }
        WRITE => {
            hook(Request::Write(range()))?;
            let bytes = &arguments[HEADER_BYTES..];
            content.write_all_at(bytes, range().start).map_err(|_| Errno::IO)?;
            Ok(words([bytes.len() as u32, 0]))
        }
        FSYNC => hook(Request::Flush).map(|()| Vec::new()),
        FLUSH | RELEASE => Ok(Vec::new()),
        _ => Err(Errno::NOSYS),
    }
}
