//! The supervisors' page, in a browser and on a real lab.

use std::fs;

use serde_json::Value;

use crate::browser::Browser;
use crate::lab::{Lab, is_healthy, signal};

/// A page whose supervisor froze showed the old picture as if it were the present one. It went on with nobody, offered nothing to do,
/// and kept its token form.
#[test]
fn the_page_outlives_its_supervisor_and_acts_for_who_may() {
    let lab = Lab::new();
    let (code, _, err) = lab.lab(&["up", "--detach", "--timeout", "180"]);
    assert_eq!(code, 0, "{err}");
    let before = lab.wait("a healthy tier", is_healthy);
    let old = before["primary"].as_str().unwrap();
    let inventory = lab.inventory();
    let token = fs::read_to_string(inventory["token_file"].as_str().unwrap()).unwrap();

    let browser = Browser::open();
    browser.visit(inventory["supervisors"][0]["api"].as_str().unwrap());
    let enter = "document.getElementById('token').value = arguments[0]";
    browser.run(enter, "wrong");
    browser.click("Log in");
    browser.until("This token is not known here.");
    browser.run(enter, token.trim());
    browser.click("Log in");
    let page = browser.until("Open for writes");
    assert!(page.contains("lab admin") && !page.contains("Token"), "{page}");

    // The page prefers the leader; whoever it shows is frozen.
    let shown = browser.until(", the leader");
    let leader = shown
        .split("As ")
        .nth(1)
        .and_then(|text| text.split(' ').next())
        .unwrap();
    browser.record();
    signal(&inventory, "supervisors", leader, "-STOP");
    browser.ever(&format!("No answer from {leader}."));
    browser.until(&format!("{leader} stopped answering"));
    let page = browser.while_shown("No answer from");
    assert!(!page.contains(&format!("As {leader} sees it")), "{page}");
    signal(&inventory, "supervisors", leader, "-CONT");

    lab.wait("a healthy tier", is_healthy);
    browser.click("Switch over…");
    browser.until(&format!("{old} hands over to"));
    browser.click("Switch over");
    browser.until("is primary now");
    let after = lab.wait("another primary", |cluster| {
        is_healthy(cluster) && cluster["primary"] != old
    });
    assert!(after["epoch"].as_u64() > before["epoch"].as_u64(), "{after:#}");

    browser.click("Pause…");
    // The answer of a leader that has just been elected. Real elections meet a click too seldom.
    let refuse_once = "const real = window.fetch; window.fetch = (url, init) => { \
                       if (init?.method !== 'POST') return real(url, init); \
                       window.fetch = real; return Promise.resolve(new Response(arguments[0], {status: 503})); }";
    browser.run(refuse_once, r#"{"code": "no_quorum"}"#);
    browser.click("Pause");
    browser.until("Automatic action is paused by lab");
    assert_ne!(lab.status()["clusters"][0]["paused"], Value::Null);
    browser.click("Resume…");
    browser.click("Resume");
    lab.wait("the end of the pause", |cluster| cluster["paused"].is_null());

    browser.click("Log out");
    let page = browser.until("Token");
    assert!(!page.contains("Nodes") && !page.contains("admin"), "{page}");
    assert_eq!(browser.run("return sessionStorage.length", ""), 0);

    let viewer = std::path::Path::new(inventory["token_file"].as_str().unwrap()).with_file_name("token-viewer");
    browser.run(enter, fs::read_to_string(viewer).unwrap().trim());
    browser.click("Log in");
    let page = browser.until("Open for writes");
    assert!(
        page.contains("viewer") && !page.contains("Switch over") && !page.contains("Pause"),
        "{page}"
    );
}
