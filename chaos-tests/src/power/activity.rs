//! The operations that a power cut interrupts.

use std::fs;
use std::ops::Range;

use anyhow::{Context as _, Result, ensure};
use quorate_api::rest::StatusView;
use reqwest::Method;

use crate::bench::progress;
use crate::keys::{Access, Blocking, content};
use crate::lab::Lab;

/// Of a model's weights, and of the object in a bucket that is repaired.
const LARGE_BYTES: usize = 8 << 20;
const PUSHES: u64 = 3;
const MODEL_CONFIG: &str = "backend: \"onnxruntime\"\n";
const WEIGHTS: &str = "1/model.onnx";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Activity {
    Writes,
    Reshard,
    Repair,
    Vacuum,
    Rebuild,
    Backup,
    ModelPush,
}

/// The numbers of the models whose push was acknowledged.
#[derive(Default)]
pub(super) struct Models(Vec<u64>);

impl Activity {
    /// Fourteen consecutive seeds interrupt each activity once on one host, and once on all.
    pub(super) const fn of(seed: u64) -> Self {
        [
            Self::Writes,
            Self::Reshard,
            Self::Repair,
            Self::Vacuum,
            Self::Rebuild,
            Self::Backup,
            Self::ModelPush,
        ][(seed % 7) as usize]
    }

    /// When it is usually at work, after the start of its command.
    pub(super) const fn window_ms(self) -> Range<u64> {
        match self {
            Self::Vacuum => 50..500,
            Self::Writes | Self::Reshard | Self::ModelPush => 1000..3000,
            Self::Repair | Self::Rebuild | Self::Backup => 2000..6000,
        }
    }

    pub(super) fn prepare(self, lab: &Lab, seed: u64) -> Result<()> {
        if self != Self::Repair {
            return Ok(());
        }
        Blocking::new()?.run(
            Access::of(&lab.info()?)?
                .bucket(&repaired(seed))?
                .put("large", content(seed, LARGE_BYTES)),
        )
    }

    pub(super) fn run(self, lab: &Lab, seed: u64, models: &mut Models) -> Result<()> {
        let command = match self {
            Self::Writes => return Ok(()),
            Self::ModelPush => return (0..PUSHES).try_for_each(|nth| models.push(lab, seed * PUSHES + nth)),
            Self::Vacuum => {
                let master = lab.info()?.seaweedfs.context("no SeaweedFS")?.masters.remove(0).address;
                return Blocking::new()?
                    .run(reqwest::get(format!("http://{master}/vol/vacuum?garbageThreshold=0")))
                    .map(drop);
            }
            Self::Reshard => {
                let status: StatusView = serde_json::from_slice(&lab.run(&["--json", "status"])?.stdout)?;
                let target = status.redis[0].shards[(seed % 3) as usize]
                    .master
                    .as_ref()
                    .context("no master")?;
                format!("redis reshard --slots 600 --to {target} --no-wait")
            }
            Self::Repair => format!(
                "storage policy {} --copies 3 --minimum 2 --grace 0 --rate 2 --no-wait",
                repaired(seed)
            ),
            Self::Rebuild => {
                let replica = if lab.status()?.primary.as_deref() == Some("m1") {
                    "m2"
                } else {
                    "m1"
                };
                format!("rebuild {replica} --detach")
            }
            Self::Backup => "backup create --no-wait".to_owned(),
        };
        lab.must(&Vec::from_iter(command.split(' '))).map(drop)
    }

    /// After the recovery.
    pub(super) fn verify(self, lab: &Lab, seed: u64) -> Result<()> {
        if self == Self::Backup {
            lab.must(&["backup", "verify"])?;
        } else if self == Self::Repair {
            let (blocking, client) = (Blocking::new()?, Access::of(&lab.info()?)?.bucket(&repaired(seed))?);
            ensure!(
                blocking.run(client.get("large"))? == content(seed, LARGE_BYTES),
                "the repaired object differs"
            );
            // Frees the volume slots for later rounds.
            blocking
                .run(client.call(Method::DELETE, "", &[], &[])?.send())?
                .error_for_status()?;
        }
        Ok(())
    }
}

fn repaired(seed: u64) -> String {
    format!("repaired-{seed}")
}

impl Models {
    fn push(&mut self, lab: &Lab, number: u64) -> Result<()> {
        let model = tempfile::tempdir()?;
        fs::create_dir(model.path().join("1"))?;
        fs::write(model.path().join("config.pbtxt"), MODEL_CONFIG)?;
        fs::write(model.path().join(WEIGHTS), content(number, LARGE_BYTES))?;
        lab.must(&["model", "push", &format!("m{number}"), &model.path().to_string_lossy()])?;
        self.0.push(number);
        Ok(())
    }

    pub(super) fn verify(&self, lab: &Lab) -> Result<()> {
        for number in &self.0 {
            let parent = tempfile::tempdir()?;
            let pulled = parent.path().join("model");
            lab.must(&["model", "pull", &format!("m{number}"), "1", &pulled.to_string_lossy()])?;
            ensure!(
                fs::read(pulled.join(WEIGHTS))? == content(*number, LARGE_BYTES),
                "model m{number} differs"
            );
        }
        progress(&format!("{} model versions acknowledged, none lost", self.0.len()));
        Ok(())
    }
}
