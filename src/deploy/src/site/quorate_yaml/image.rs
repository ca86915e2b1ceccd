//! The parts of an image reference such as `mirror:5000/library/redis:7.2.4-alpine@sha256:0f`.

/// The last segment of the repository, which a mirror keeps.
pub(crate) fn program(image: &str) -> &str {
    split(image).0
}

/// The first two numbers of the tag.
pub(crate) fn version(image: &str) -> Option<(u32, u32)> {
    let (major, rest) = split(image).1.trim_start_matches('v').split_once('.')?;
    let minor = rest.split(|it: char| !it.is_ascii_digit()).next()?;
    Some((major.parse().ok()?, minor.parse().ok()?))
}

fn split(image: &str) -> (&str, &str) {
    let last = image
        .split('@')
        .next()
        .and_then(|it| it.rsplit('/').next())
        .unwrap_or_default();
    last.split_once(':').unwrap_or((last, ""))
}
