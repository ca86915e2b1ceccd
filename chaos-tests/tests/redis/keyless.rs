//! Scripts and functions that declare no keys, with `keyless_scripts: guard`.

use anyhow::{Result, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::standalone::{Masters, Router};
use quorate_router::KeylessScripts;

use crate::cases::Alone;

pub(crate) const CASES: &[Alone] = &[
    ("a_script_without_keys_is_refused_before_it_uses_one", refused),
    ("a_script_that_uses_no_key_gets_a_plain_servers_reply", harmless),
];

/// Spaces separate the arguments of a command here, so these scripts have tabs.
const DELETE_BY_PATTERN: &str =
    "for\t_,key\tin\tipairs(redis.call('KEYS','k*'))\tdo\tredis.call('DEL',key)\tend\treturn\t1";
const NO_KEYS: &str = "ERR the script declares no keys";

fn guarded(masters: &Masters) -> Result<Router> {
    Router::start(&binary()?, &masters.addresses, |side| {
        side.keyless_scripts = KeylessScripts::Guard;
    })
}

/// Scenario: A Redis script deletes by pattern and declares no keys. It used to delete one master's keys and report success.
fn refused() -> Result<()> {
    let masters = Masters::start(2, &[])?;
    let router = guarded(&masters)?;
    let mut client = router.open()?;
    for number in 0..30 {
        client.must(&format!("SET k{number} v"), "OK")?;
    }
    for script in [
        DELETE_BY_PATTERN,
        "return\tredis.call('DBSIZE')",
        "redis.pcall('flushall')\treturn\t1",
        "pcall(redis.call,'del','k1')\treturn\t1",
        "#!lua\nreturn\tredis.call('set','new','v')",
    ] {
        client.must_fail(&format!("EVAL {script} 0"), NO_KEYS)?;
        let digest = client.call(&format!("SCRIPT LOAD {script}"))?;
        client.must_fail(&format!("EVALSHA {digest} 0"), NO_KEYS)?;
        client.must("MULTI", "OK")?;
        client.must(&format!("EVAL {script} 0"), "QUEUED")?;
        client.must_fail("EXEC", NO_KEYS)?;
    }
    // Another router has not seen the text, so it cannot check it.
    let digest = client.call(&format!("SCRIPT LOAD {DELETE_BY_PATTERN}"))?;
    guarded(&masters)?
        .open()?
        .must_fail(&format!("EVALSHA {digest} 0"), "NOSCRIPT")?;
    let library = format!("#!lua\tname=purge\nredis.register_function('purge',function()\t{DELETE_BY_PATTERN}\tend)");
    client.must(&format!("FUNCTION LOAD {library}"), "purge")?;
    client.must_fail("FCALL purge 0", "ERR the function call declares no keys")?;
    client.must("DBSIZE", "30")?;
    client.must("EVAL return\tredis.call('DEL',KEYS[1]) 1 k1", "1")
}

/// Scenario: A Redis script or function that uses no key replies as it does without the router.
fn harmless() -> Result<()> {
    let masters = Masters::start(2, &[])?;
    let router = guarded(&masters)?;
    let (mut client, mut server) = (router.open()?, masters.open(0)?);
    client.must(
        "FUNCTION LOAD #!lua\tname=a\nredis.register_function('greet',function(_,a)\treturn\ta[1]\tend)",
        "a",
    )?;
    for command in [
        "EVAL return\t{1,ARGV[1],#KEYS,false} 0 a",
        "EVAL --only-a-comment 0",
        "EVAL local\tresult=2\treturn\tresult,3--comment 0",
        "EVAL_RO return\t#redis.call('TIME') 0",
        "EVAL return\tredis.pcall('echo',redis.sha1hex('')) 0",
        "EVAL #!lua\tflags=no-writes\nreturn\tredis.status_reply('FINE') 0",
        "EVAL return\tredis.error_reply('MINE') 0",
        "FCALL greet 0 hello",
        "FCALL unknown 0",
    ] {
        let (found, expected) = (client.call(command)?, server.call(command)?);
        ensure!(found == expected, "`{command}`: `{found}`, not `{expected}`");
    }
    let failure = client.call("EVAL \n\nerror('mine') 0")?;
    ensure!(failure.contains("user_script:3: mine"), "{failure}");
    Ok(())
}
