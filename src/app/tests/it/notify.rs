//! What the operator sees and is sent when a host is lost, with a real mail server and webhook.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use crate::lab::Lab;
use crate::operations::{cli, until};

const PASSWORD: &str = "mail secret";

/// The servers of `receivers.py`, and what they have received.
struct Receivers {
    process: Child,
    messages: Arc<Mutex<Vec<Value>>>,
}

impl Receivers {
    /// Starts them with a supervisor's certificate, and makes the lab's supervisors send to them.
    fn attach(lab: &Lab) -> Self {
        let file = |id: &str| lab.path().join(format!("conf/{id}.yaml"));
        let read = |id: &str| serde_saphyr::from_str::<Value>(&fs::read_to_string(file(id)).unwrap()).unwrap();
        let tls = read("s1")["tls"].take();
        let mut process = Command::new("/usr/bin/python3")
            .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/receivers.py"))
            .args([tls["cert"].as_str().unwrap(), tls["key"].as_str().unwrap(), PASSWORD])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let mut lines = lines.map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap());
        let (ports, messages) = (lines.next().unwrap(), Arc::new(Mutex::new(Vec::new())));
        let received = messages.clone();
        std::thread::spawn(move || lines.for_each(|it| received.lock().unwrap().push(it)));

        let (url_file, password_file) = (lab.path().join("url"), lab.path().join("password"));
        fs::write(
            &url_file,
            format!("https://127.0.0.1:{}/hooks/token\n", ports["webhook"]),
        )
        .unwrap();
        fs::write(&password_file, format!("{PASSWORD}\n")).unwrap();
        for id in ["s1", "s2", "s3"] {
            let mut config = read(id);
            config["notify"] = json!({
                "ca": tls["ca"], "webhook": {"url_file": url_file},
                "smtp": {"server": format!("127.0.0.1:{}", ports["smtp"]), "from": "quorate@example.org",
                    "to": ["ops@example.org"], "user": "quorate", "password_file": password_file},
            });
            fs::write(file(id), config.to_string()).unwrap();
            assert_eq!(lab.lab(&["restart", id]).0, 0);
        }
        Self { process, messages }
    }

    /// Waits for a message with this text on each channel, and returns the first lines of all that came until then.
    fn take_until(&self, text: &str) -> Vec<String> {
        let texts = |channel: &str| {
            let messages = self.messages.lock().unwrap();
            let texts = messages.iter().filter(|it| it["channel"] == channel);
            Vec::from_iter(texts.map(|it| it["text"].as_str().unwrap().replace("\r\n", "\n").trim_end().to_owned()))
        };
        let has_come = |channel| texts(channel).iter().any(|it| it.contains(text));
        for _ in 0..900 {
            if has_come("webhook") && has_come("smtp") {
                let (posted, mailed) = (texts("webhook"), texts("smtp"));
                assert_eq!(posted, mailed);
                self.messages.lock().unwrap().clear();
                return mailed;
            }
            std::thread::sleep(std::time::Duration::from_millis(200));
        }
        panic!("no message with `{text}`: {:?}", self.messages.lock().unwrap());
    }
}

impl Drop for Receivers {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn primary_host(lab: &Lab) -> String {
    let cluster = lab.status()["clusters"][0].take();
    let mut nodes = cluster["nodes"].as_array().unwrap().iter();
    let primary = nodes.find(|it| it["id"] == cluster["primary"]).unwrap();
    primary["host"].as_str().unwrap().to_owned()
}

/// Scenario: The host with the primary loses power. The operator gets one message by mail and webhook, which names the
/// host and its failovers, and one more when it is back. No other host may enter maintenance meanwhile.
#[test]
fn a_dead_host_is_one_message_and_one_line_of_the_status() {
    let lab = Lab::new();
    let (code, _, err) = cli(&lab, "lab up --detach --timeout 180 --redis 6 --restart-delay never");
    assert_eq!(code, 0, "{err}");
    assert_eq!(cli(&lab, "notify test").0, 4);
    let receivers = Receivers::attach(&lab);
    receivers.take_until("still alive");
    let (code, out, err) = cli(&lab, "notify test");
    assert_eq!(
        (code, receivers.take_until("this is a test").len()),
        (0, 1),
        "{out}{err}"
    );
    let (code, out, _) = cli(&lab, "status");
    assert!(code == 0 && out.lines().count() <= 25, "{out}");
    assert!(out.contains("survives the loss of any one host"), "{out}");

    let host = primary_host(&lab);
    assert_eq!(cli(&lab, &format!("explain --without {host}")).0, 0);
    assert_eq!(cli(&lab, &format!("lab kill --host {host}")).0, 0);
    let sent = receivers.take_until(&format!("DEGRADED: {host} is down; all services continue"));
    assert!(
        sent.len() == 1 && sent[0].matches("failed over").count() == 2,
        "{sent:?}"
    );
    let other = primary_host(&lab);
    let (code, out, _) = cli(&lab, &format!("explain --without {other}"));
    assert!(code == 5 && out.contains("STOPS"), "{out}");
    let (code, _, err) = cli(&lab, &format!("maintenance start --host {other}"));
    assert!(code == 4 && err.contains("SQL lab would stop"), "{err}");
    let (code, _, err) = cli(&lab, &format!("maintenance start {host}"));
    assert!(code == 4 && err.contains(&format!("give `--host {host}`")), "{err}");
    assert_eq!(cli(&lab, &format!("maintenance start --host {host}")).0, 0);

    assert_eq!(cli(&lab, &format!("lab restart --host {host}")).0, 0);
    let (code, out, err) = cli(&lab, &format!("maintenance end --host {host} --timeout 2m"));
    assert!(code == 0 && out.contains("moving a Redis master"), "{out}{err}");
    let sent = receivers.take_until("HEALTHY");
    assert_eq!(sent.len(), 1, "{sent:?}");

    fs::write(lab.path().join("password"), "wrong").unwrap();
    let (code, out, _) = cli(&lab, "notify test");
    assert!(code == 1 && out.matches("FAILED").count() == 1, "{out}");
    drop(receivers);
    until("both channels fail", || {
        cli(&lab, "notify test").1.matches("FAILED").count() == 2
    });
    assert!(!cli(&lab, "notify test").1.contains("token"));
}
