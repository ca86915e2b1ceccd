//! `token new`: generates a bearer token and its record for the supervisors' tokens file.

use quorate_api::rest::{AccessRole, TokenRecord, token_hash};
use quorate_output::{Console, Exit, Problem};
use serde::Serialize;

#[derive(Debug, Clone, clap::Args)]
pub(super) struct TokenOptions {
    #[command(subcommand)]
    verb: TokenVerb,
}

#[derive(Debug, Clone, clap::Subcommand)]
enum TokenVerb {
    /// Make a token: keep the token secret, put the record into the supervisors' tokens file
    New {
        /// The token's owner, as shown in the audit trail
        #[arg(long)]
        name: String,
        /// The token's permissions
        #[arg(long, value_enum)]
        role: RoleChoice,
        /// Restrict the token to this cluster of any engine; repeatable [default: all clusters]
        #[arg(long, value_name = "NAME")]
        cluster: Vec<String>,
    },
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum RoleChoice {
    /// Read
    Viewer,
    /// Run operations on clusters
    Operator,
    /// Also add or remove Redis nodes, remove clusters and supervisors, and transfer Raft leadership
    Admin,
}

#[derive(Debug, Serialize)]
struct NewToken {
    token: String,
    record: TokenRecord,
}

pub(super) fn run(console: Console, options: &TokenOptions) -> anyhow::Result<Exit> {
    let TokenVerb::New { name, role, cluster } = &options.verb;
    if name.is_empty() {
        return Err(Problem::usage("the name is empty", "name the token's owner: --name NAME").into());
    }
    let token = quorate_deploy::credentials::random_secret();
    let record = TokenRecord {
        name: name.clone(),
        role: match role {
            RoleChoice::Viewer => AccessRole::Viewer,
            RoleChoice::Operator => AccessRole::Operator,
            RoleChoice::Admin => AccessRole::Admin,
        },
        clusters: (!cluster.is_empty()).then(|| cluster.iter().cloned().collect()),
        sha256: token_hash(&token),
    };
    if console.json {
        console.document(&NewToken { token, record })?;
    } else {
        console.line(format_args!("token:  {token}"));
        console.line(format_args!("record: {}", serde_json::to_string(&record)?));
        console.remark("the token is shown once; write it to a file of mode 0600 for --token-file");
    }
    Ok(Exit::Ok)
}
