//! ACL users that only some servers have.

use quorate_planner::redis::examine;

use crate::codes;
use crate::scene::{Scene, address};

fn have(names: &[&str]) -> std::collections::BTreeSet<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

#[test]
fn a_server_that_lacks_a_user_is_named_with_that_user() {
    let mut scene = Scene::healthy();
    scene.each(|view| view.users = Some(have(&["default", "shop"])));
    assert_eq!(codes(&scene), [""; 0]);
    scene.view(5, |view| view.users = Some(have(&["default"])));
    assert_eq!(codes(&scene), ["node.users"]);
    let found = examine(&scene.observations).findings.remove(0);
    let expected = format!("users: shop. Some are missing at {},", address(5));
    assert!(found.problem.contains(&expected), "{}", found.problem);
    assert_eq!(found.steps(), []);
}

#[test]
fn a_server_that_does_not_report_its_users_lacks_none() {
    let mut scene = Scene::healthy();
    scene.each(|view| view.users = Some(have(&["default", "shop"])));
    scene.view(5, |view| view.users = None);
    assert_eq!(codes(&scene), [""; 0]);
}
