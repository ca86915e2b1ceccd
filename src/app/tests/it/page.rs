//! The pages of the supervisors and the model registry, in a browser and on a real lab.

use std::fs;

use serde_json::Value;

use crate::browser::Browser;
use crate::lab::{Lab, is_healthy, signal};
use crate::operations::{break_redis_and_s3, cli, events, first_master, full_lab, until};

/// When its supervisor freezes, the page must mark the status as stale, switch to another supervisor and offer its
/// actions. It must also hide the token form once it has a token.
#[test]
fn the_page_outlives_its_supervisor_and_acts_for_authorized_users() {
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
    show_servers(&browser);
    let page = browser.until("has been primary for");
    assert!(page.contains("lab admin") && !page.contains("Token"), "{page}");

    // The page prefers the leader. Freeze the supervisor that it shows.
    let shown = browser.until(", the leader");
    let leader = shown
        .split("Reported by ")
        .nth(1)
        .and_then(|text| text.split(',').next())
        .unwrap();
    browser.record();
    signal(&inventory, "supervisors", leader, "-STOP");
    browser.until_recorded(&format!("No answer from {leader}."));
    browser.until(&format!("{leader} stopped answering"));
    let page = browser.while_shown("No answer from");
    assert!(!page.contains(&format!("Reported by {leader}")), "{page}");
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
    browser.until("a failed primary is not replaced");
    // The response of a leader that has just been elected. A real election too rarely coincides with a click.
    let refuse_once = "const real = window.fetch; window.fetch = (url, init) => { \
                       if (init?.method !== 'POST') return real(url, init); \
                       window.fetch = real; return Promise.resolve(new Response(arguments[0], {status: 503})); }";
    browser.run(refuse_once, r#"{"code": "no_quorum"}"#);
    browser.click("Pause");
    browser.until("Paused by lab");
    assert_ne!(lab.status()["clusters"][0]["paused"], Value::Null);
    browser.click("Resume…");
    browser.click("Resume");
    lab.wait("the end of the pause", |cluster| cluster["paused"].is_null());

    browser.click("Log out");
    let page = browser.until("Token");
    assert!(!page.contains("MariaDB") && !page.contains("admin"), "{page}");
    assert_eq!(browser.run("return sessionStorage.length", ""), 0);

    let viewer = std::path::Path::new(inventory["token_file"].as_str().unwrap()).with_file_name("token-viewer");
    browser.run(enter, fs::read_to_string(viewer).unwrap().trim());
    browser.click("Log in");
    let page = browser.until("has been primary for");
    assert!(
        page.contains("viewer") && !page.contains("Switch over") && !page.contains("Pause…"),
        "{page}"
    );
}

/// Unfolds the clusters.
fn show_servers(browser: &Browser) {
    browser.until("survives the loss of any one host");
    browser.run("document.querySelector('#servers > summary').click()", "");
}

/// With a Redis shard and both S3 gateways down, the headline must not be a green "Open for writes".
#[test]
fn the_page_operates_every_engine_and_shows_the_worst_state_first() {
    let lab = full_lab();
    let inventory = lab.inventory();
    let browser = Browser::open();
    browser.visit(inventory["supervisors"][0]["api"].as_str().unwrap());
    let token = fs::read_to_string(inventory["token_file"].as_str().unwrap()).unwrap();
    browser.fill("#token", token.trim());
    browser.click("Log in");
    browser.until("Budget left");
    assert_eq!(browser.texts("#hosts tbody tr").len(), 4);
    let is_on_first_screen = "return document.getElementById('hosts').getBoundingClientRect().bottom <= innerHeight";
    assert_eq!(browser.run(is_on_first_screen, ""), true);
    show_servers(&browser);
    assert!(!browser.until("Healthy").contains("Resume…"));
    let members = browser.texts(".member").len();
    for role in ["primary", "replica", "master", "volume", "filer", "gateway"] {
        assert!(!browser.texts(&format!("[data-role={role}]")).is_empty(), "no {role}");
    }

    let markup = "<img src=x onerror=alert(1)>";
    browser.click("Reshard…");
    browser.fill("[name=to]", &first_master(&lab));
    browser.fill("[name=slots]", "10");
    browser.fill("#why", markup);
    until("a plan", || !browser.texts("#preview li").is_empty());
    assert!(
        cli(&lab, "job list").1.contains("no running"),
        "the preview started a job"
    );
    browser.click("Reshard");
    until("the end of the job", || browser.texts("#jobs .state") == ["succeeded"]);
    browser.fill("#search", "redis ONERROR");
    until("one event", || browser.texts("#events tbody tr").len() == 1);
    assert!(browser.texts("#events")[0].contains(markup) && browser.texts("img").is_empty());

    browser.click("Set policy…");
    browser.fill("[name=bucket]", "models");
    browser.fill("[name=copies]", "2");
    browser.fill("[name=minimum]", "3");
    until("a refusal", || browser.texts("#error:not([hidden])").len() == 1);
    assert_eq!(browser.texts("#confirm:disabled").len(), 1);
    browser.fill("[name=minimum]", "2");
    browser.click("Set policy");
    until("an audit event", || {
        events(&lab, "store").iter().any(|it| it.by == "lab")
    });

    until("a command rate", || {
        let rate = browser.texts("#cluster-cache .rate b").concat();
        rate.starts_with(|digit| ('1'..='9').contains(&digit))
    });
    break_redis_and_s3(&lab);
    until("four dead members", || browser.texts(".member.is-bad").len() == 4);
    until("both outages at the top", || {
        let (causes, findings) = (browser.texts(".causes").concat(), browser.texts(".alert").concat());
        [causes, findings]
            .iter()
            .all(|it| it.contains("cache") && it.contains("SeaweedFS"))
    });
    assert_eq!(browser.texts(".headline.bad"), ["Unavailable"]);
    assert_eq!(browser.texts(".member").len(), members);
    until("a write gap", || !browser.texts("#cluster-cache .gaps rect").is_empty());
}

#[test]
fn the_registry_page_lists_versions_and_starts_and_cancels_a_rollout() {
    let lab = Lab::new();
    let (code, _, err) = lab.lab(&["up", "--registry", "--mariadb", "2", "--detach", "--timeout", "180"]);
    assert_eq!(code, 0, "{err}");
    let (dir, model) = (lab.path(), tempfile::tempdir().unwrap());
    fs::create_dir(model.path().join("1")).unwrap();
    fs::write(model.path().join("config.pbtxt"), "platform: \"ensemble\"").unwrap();
    let (dir, source) = (crate::text(&dir), crate::text(model.path()));
    let (code, _, err) = crate::run(&["--lab", dir, "model", "push", "pipeline", source]);
    assert_eq!(code, 0, "{err}");
    let inventory = lab.inventory();
    let token = fs::read_to_string(inventory["token_file"].as_str().unwrap()).unwrap();

    let browser = Browser::open();
    browser.visit(inventory["platform"][0]["url"].as_str().unwrap());
    for (token, shown) in [("wrong", "This token is not known here."), (token.trim(), "pipeline")] {
        browser.fill("#token", token);
        browser.click("Log in");
        browser.until(shown);
    }
    browser.run("document.querySelector('summary').click()", "");
    browser.click("Files");
    browser.until("config.pbtxt");
    browser.click("Close");
    browser.click("Deploy");
    browser.until("this version has no samples");
    browser.click("Confirm");
    browser.until("rolling out");
    browser.click("Cancel");
    browser.until("stop the rollout");
    browser.click("Confirm");
    let page = browser.until("pipeline version 1: rolled back");
    assert!(
        page.contains("rejected in default") && page.contains("Status page"),
        "{page}"
    );
    browser.fill("#search", "no such model");
    browser.until("No model matches.");
}
