//! The S3 gateways' identities file, and the policy that confines a declared account to its buckets.

use serde_json::{Value, json};

use super::catalogue::SecretSet;
use super::state::{State, Version};
use crate::credentials::{S3_ADMIN, S3_ADMIN_ACTIONS};
use crate::site::accounts::{Account, is_at};

const COPY_SOURCE: &str = "s3:x-amz-copy-source";
const READS: [&str; 4] = [
    "s3:GetObject*",
    "s3:List*",
    "s3:GetBucketLocation",
    "s3:GetBucketVersioning",
];
/// No `PutBucketPolicy`: a bucket policy that allows a request overrides the account's own.
const WRITES: [&str; 6] = [
    "s3:PutObject*",
    "s3:DeleteObject*",
    "s3:CreateMultipartUpload",
    "s3:UploadPart*",
    "s3:CompleteMultipartUpload",
    "s3:AbortMultipartUpload",
];
/// SeaweedFS 4.18 authorises a path before it resolves `..`, and takes a backslash for a slash.
const CLIMBING_KEYS: [&str; 3] = ["arn:aws:s3:::*/../*", "arn:aws:s3:::*/..", "arn:aws:s3:::*\\*"];
const CLIMBING_SOURCES: [&str; 8] = [
    "*/..*", "*%2F..*", "*%2f..*", "*\\*", "*%5C*", "*%5c*", "*%2E*", "*%2e*",
];

/// An identity of the tier itself, with its actions in SeaweedFS's form.
pub(crate) struct Identity<'a> {
    pub(crate) name: &'a str,
    pub(crate) state: &'a State,
    pub(crate) actions: Value,
}

/// An access key has one secret key, so each generation needs its own. The first of the tier's identities is their name.
pub(crate) fn access_key(name: &str, version: Version<'_>) -> String {
    match version.generation {
        1 => name.to_owned(),
        generation => format!("{name}.{generation}"),
    }
}

/// A declared account's access key and secret key. The prefix keeps it apart from identities made with `s3.configure`.
pub(crate) fn account_keys(account: &Account, version: Version<'_>) -> (String, String) {
    (access_key(&identity_name(account), version), version.derive("s3"))
}

fn identity_name(account: &Account) -> String {
    format!("quorate.{}", account.name)
}

/// The credentials file of the identity `app`.
pub(crate) fn admin_credentials(state: &State) -> String {
    let (id, key) = (access_key(S3_ADMIN, state.current()), state.current().value());
    format!("AWS_ACCESS_KEY_ID={id}\nAWS_SECRET_ACCESS_KEY={key}\n")
}

/// The identities file of a cluster: `app` with the key `admin`, the tier's `others`, and the declared accounts.
pub(crate) fn identities(
    secrets: &SecretSet,
    cluster: &str,
    admin: &State,
    others: Vec<Identity<'_>>,
) -> anyhow::Result<String> {
    let app = Identity {
        name: S3_ADMIN,
        state: admin,
        actions: json!(S3_ADMIN_ACTIONS),
    };
    let credential = |(id, key): (String, String)| json!({"accessKey": id, "secretKey": key});
    let mut identities = Vec::from_iter([app].into_iter().chain(others).map(|it| {
        let keys = it
            .state
            .accepted()
            .into_iter()
            .map(|key| (access_key(it.name, key), key.value().to_owned()));
        json!({"name": it.name, "credentials": Vec::from_iter(keys.map(credential)), "actions": it.actions})
    }));
    let mut policies = Vec::new();
    for (account, state) in secrets.accounts().filter(|(it, _)| is_at(it.s3.as_ref(), cluster)) {
        let keys = state
            .accepted()
            .into_iter()
            .map(|it| credential(account_keys(account, it)));
        let name = identity_name(account);
        identities.push(json!({"name": name, "credentials": Vec::from_iter(keys), "policyNames": [name]}));
        policies.push(json!({"name": name, "content": policy(account).to_string()}));
    }
    let mut file = json!({"identities": identities});
    if !policies.is_empty() {
        file["policies"] = policies.into();
    }
    Ok(serde_json::to_string_pretty(&file)?)
}

/// SeaweedFS 4.18 does not check that an account may read the source of a copy, so the policy does.
fn policy(account: &Account) -> Value {
    let own = Vec::from_iter(&account.rights.buckets);
    let readable = Vec::from_iter(own.iter().copied().chain(&account.rights.read_buckets));
    let patterns = |buckets: &[&String], forms: &[(&str, &str)]| {
        let each = buckets
            .iter()
            .flat_map(|bucket| forms.iter().map(move |(start, end)| format!("{start}{bucket}{end}")));
        Vec::from_iter(each)
    };
    let resources = |buckets| patterns(buckets, &[("arn:aws:s3:::", ""), ("arn:aws:s3:::", "/*")]);
    let sources = patterns(
        &readable,
        &[("", "/*"), ("/", "/*"), ("", "%2F*"), ("/", "%2F*"), ("%2F", "%2F*")],
    );
    let deny =
        |condition: Value| json!({"Effect": "Deny", "Action": ["s3:*"], "Resource": ["*"], "Condition": condition});
    let mut statements = vec![
        json!({"Effect": "Allow", "Action": READS, "Resource": resources(&readable)}),
        json!({"Effect": "Deny", "Action": ["s3:*"], "Resource": CLIMBING_KEYS}),
        deny(json!({"Null": {COPY_SOURCE: "false"}, "StringNotLike": {COPY_SOURCE: sources}})),
        deny(json!({"StringLike": {COPY_SOURCE: CLIMBING_SOURCES}})),
    ];
    if !own.is_empty() {
        statements.push(json!({"Effect": "Allow", "Action": WRITES, "Resource": resources(&own)}));
    }
    json!({"Version": "2012-10-17", "Statement": statements})
}
