//! The text of findings about masters, filers and S3 gateways.

use quorate_model::Finding;

use super::joined;
use crate::seaweedfs::problems::ServiceProblem;

impl From<ServiceProblem<'_>> for Finding {
    fn from(found: ServiceProblem<'_>) -> Self {
        let (code, severity) = found.classify();
        Self::new(code, severity, problem(&found), remedy(&found).to_owned())
    }
}

fn problem(found: &ServiceProblem<'_>) -> String {
    match found {
        ServiceProblem::MastersHung { hung, all } => {
            format!("{} of {all} masters do not answer: {}", hung.len(), joined(*hung))
        }
        ServiceProblem::LeaderJustElected => {
            "the leading master was just elected, and may not list all volume servers".to_owned()
        }
        ServiceProblem::HarmfulScripts(commands) => format!(
            "the masters' maintenance scripts move or delete copies without a grace period or quarantine: {}",
            joined(commands)
        ),
        ServiceProblem::NoFiler => "no filer is running: all S3 requests fail".to_owned(),
        ServiceProblem::AllFilersHung(hung) => format!("no filer answers, and so no S3 gateway: {} hang", joined(hung)),
        ServiceProblem::SomeFilersHung(hung) => format!("filers that do not answer: {}", joined(hung)),
        ServiceProblem::OneFilerLeft { left, gone } => one_left("filers", left, gone),
        ServiceProblem::MetadataStoreUnavailable { error } => {
            format!("the filers cannot query their metadata store: {error}")
        }
        ServiceProblem::SettingsUnreadable { error } => {
            format!("the replication settings in the filers are unreadable: {error}")
        }
        ServiceProblem::NoGateway => "no S3 gateway is running".to_owned(),
        ServiceProblem::AllGatewaysHung(hung) => format!("no S3 gateway answers: {} hang", joined(hung)),
        ServiceProblem::SomeGatewaysHung(hung) => format!("S3 gateways that do not answer: {}", joined(hung)),
        ServiceProblem::OneGatewayLeft { left, gone } => one_left("S3 gateways", left, gone),
    }
}

fn one_left(kind: &str, left: &str, gone: &[&str]) -> String {
    format!(
        "{kind} that are gone: {}. Only {left} is left, and its failure would stop S3",
        joined(gone)
    )
}

const fn remedy(found: &ServiceProblem<'_>) -> &'static str {
    match found {
        ServiceProblem::MastersHung { .. } => {
            "check their hosts and restart them. Servers that do not run under `quorate storage serve` stay with a \
             hung master for over a minute, and their uploads wait"
        }
        ServiceProblem::LeaderJustElected => "if copies seem to be missing, check again in 15 seconds",
        ServiceProblem::HarmfulScripts(_) => {
            "take these lines out of `[master.maintenance]` in master.toml, and restart the masters one after the other"
        }
        ServiceProblem::NoFiler
        | ServiceProblem::AllFilersHung(_)
        | ServiceProblem::SomeFilersHung(_)
        | ServiceProblem::NoGateway
        | ServiceProblem::AllGatewaysHung(_)
        | ServiceProblem::SomeGatewaysHung(_) => "check their hosts and logs, and restart them",
        ServiceProblem::OneFilerLeft { .. } | ServiceProblem::OneGatewayLeft { .. } => {
            "restart them; a server that was removed on purpose is forgotten after a day"
        }
        ServiceProblem::MetadataStoreUnavailable { .. } => "check that database and the filers' logs",
        ServiceProblem::SettingsUnreadable { .. } => {
            "correct or delete that file; policies cannot be edited until then"
        }
    }
}
