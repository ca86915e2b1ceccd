//! The lines of `redis.conf` that contain passwords.

use super::catalogue::SecretSet;
use super::state::State;
use crate::credentials::sha256_hex;
use crate::redis_conf::argument;
use crate::site::RedisCluster;
use crate::site::accounts::is_at;

/// What a router asks with its own login. `CLIENT LIST` shows whether an agent has stored an ACL change.
const ROUTER_RULES: &str = "resetchannels -@all +ping +info +command +cluster|nodes +client|list";

/// The directives for a cluster. `default` and `router` name the passwords of `default` and of the routers' user.
pub(crate) fn redis_login(
    secrets: &SecretSet,
    cluster: &str,
    default: &str,
    router: Option<&str>,
) -> anyhow::Result<String> {
    let default = secrets.state(default)?;
    let mut text = format!("requirepass {0}\nmasterauth {0}\n", argument(default.current().value()));
    if default.accepted().len() > 1 {
        text += &format!("user default on {} ~* &* +@all\n", hashes(default));
    }
    if let Some(router) = router {
        let hashes = hashes(secrets.state(router)?);
        text += &format!("user {} on {hashes} {ROUTER_RULES}\n", RedisCluster::ROUTER_USER);
    }
    // A changed file restarts the server, which closes the connections that logged in with a revoked password.
    for (account, state) in secrets.accounts() {
        if is_at(account.redis.as_ref(), cluster) && state.oldest() > 1 {
            text += &format!(
                "# The oldest valid password of {} is number {}.\n",
                account.name,
                state.oldest()
            );
        }
    }
    Ok(text)
}

fn hashes(state: &State) -> String {
    let hashes = state.accepted().into_iter().map(|it| sha256_hex(it.value()));
    Vec::from_iter(hashes.map(|hash| format!("#{hash}"))).join(" ")
}
